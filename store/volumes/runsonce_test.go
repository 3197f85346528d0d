package volumes_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/volumes"
)

func TestRunsOnce_IsAJobOrAServiceThatIsNeverRestarted(t *testing.T) {
	for _, c := range []struct {
		name              string
		mode              swarm.ServiceMode
		policy            *swarm.RestartPolicy
		once, mayComplete bool
	}{
		{name: "no policy"},
		{name: "any", policy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny}},
		{name: "on-failure", policy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}, mayComplete: true},
		{name: "none", policy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}, once: true, mayComplete: true},
		{name: "a job", mode: swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}, once: true, mayComplete: true},
	} {
		spec := &swarm.ServiceSpec{Mode: c.mode, TaskTemplate: swarm.TaskSpec{RestartPolicy: c.policy}}
		if once, may := volumes.RunsOnce(spec), volumes.MayComplete(spec); once != c.once || may != c.mayComplete {
			t.Errorf("%s: runs once: %t, may complete: %t", c.name, once, may)
		}
	}
}
