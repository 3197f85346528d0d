package problems

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestShared_TellsHowToSpreadReplicas(t *testing.T) {
	web := swarm.Service{ID: "s", Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}, ServiceStatus: &swarm.ServiceStatus{}}
	got := Shared(Facts{Services: []swarm.Service{web}, Crowded: map[string]string{"s": "m1"}})
	if len(got) != 1 || got[0].What != "service web: all its replicas run on m1" || got[0].Hint != "skep service rebalance web" {
		t.Errorf("got %+v", got)
	}
}
