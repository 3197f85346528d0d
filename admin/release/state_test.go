package release_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/release"
	"skep/store/object"
)

func TestDifferences_TenSecondsAreNotTheSameAsNoGracePeriod(t *testing.T) {
	none := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "db"}}}
	ten := object.WithDefaults(none)
	for _, pair := range [][2]swarm.ServiceSpec{{none, ten}, {ten, none}} {
		if got := release.Differences(pair[0], pair[1]); len(got) != 1 {
			t.Errorf("got %+v, want the grace period alone", got)
		}
	}
}
