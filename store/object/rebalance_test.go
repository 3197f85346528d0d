package object_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestCheck(t *testing.T) {
	for name, tc := range map[string]struct {
		value     string
		mode      swarm.ServiceMode
		container swarm.ContainerSpec
		want      string
	}{
		"on":         {value: "true", want: "<nil>"},
		"mistyped":   {value: "yes", want: `want true or false, not "yes"`},
		"global":     {value: "true", mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}, want: "only replicated services"},
		"global off": {value: "false", mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}, want: "<nil>"},
		"misplaced":  {value: "true", container: swarm.ContainerSpec{Labels: map[string]string{labelspec.Rebalance: "true"}}, want: "deploy.labels"},
		"volume":     {value: "true", container: swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Target: "/db"}}}, want: "data in /db"},
		"bind":       {value: "true", container: swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "bind", Target: "/db"}}}, want: "data in /db"},
		"read-only":  {value: "true", container: swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "bind", ReadOnly: true}}}, want: "<nil>"},
	} {
		spec := swarm.ServiceSpec{Mode: tc.mode, TaskTemplate: swarm.TaskSpec{ContainerSpec: &tc.container}}
		spec.Labels = map[string]string{labelspec.Rebalance: tc.value}
		if got := fmt.Sprint(object.CheckRebalance(&spec)); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}
