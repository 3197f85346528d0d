package tasks

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func TestRequest_HasOptionsOnlyIfTheyWereChecked(t *testing.T) {
	for _, checked := range []bool{false, true} {
		spec := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Labels: map[string]string{"skep.privileged": "true"}}}
		req, err := request(&object.Assignment{Task: &object.Task{}, Revision: &object.Revision{Spec: spec, Options: checked}})
		if err != nil || req.HostConfig.Privileged != checked {
			t.Errorf("checked %t: %v, %+v", checked, err, req.HostConfig)
		}
	}
}
