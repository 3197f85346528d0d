package volumes

import (
	"fmt"
	"testing"
)

// The home returns from an image of its disk that is older than all that its copy's lineage remembers.
func TestCompareWithHome_AForgottenChoiceGivesUpNoData(t *testing.T) {
	var home, newer dir
	home.Lineage, home.Epoch = "a:5:77", 2
	newer.Lineage, newer.Epoch = home.Lineage, home.Epoch
	for restart := range 100 {
		newer.Lineage = newer.Lineage.Branch(fmt.Sprint("b", restart), 0)
		if new(evidence).compareWithHome(nil, &home, &newer) != ahead {
			t.Fatalf("after %d restarts the newer data is given up", restart+1)
		}
	}
	home.Lineage, home.Epoch = home.Lineage.Branch("c", 99), 3
	if new(evidence).compareWithHome(nil, &home, &newer) != abandoned {
		t.Error("the volume still waits, although a user has promoted the home")
	}
}
