package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// service returns what creates the service db, which mounts pg, with a task on a in each state.
func service(change func(*swarm.ServiceSpec), tasks ...swarm.TaskState) func(*testing.T, *storetest.Local) {
	return func(t *testing.T, s *storetest.Local) {
		t.Helper()
		spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
		spec.Name = "db"
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "pg", Target: "/data"}}}
		if change != nil {
			change(&spec)
		}
		s.Write(t, func(tx *store.Tx) { store.CreateService(tx, spec, nil) })
		s.Write(t, func(tx *store.Tx) {
			svc := slices.Collect(tx.Base().Services.All())[0]
			for i, state := range tasks {
				tx.Create(&object.Task{
					ID: fmt.Sprint("t", i), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: "a", DesiredState: swarm.TaskStateRunning,
					Status: swarm.TaskStatus{State: state, Err: "no such path", ContainerStatus: &swarm.ContainerStatus{ExitCode: 128}}, Volumes: []object.TaskVolume{{Name: "pg", ID: "id", Epoch: 2}},
				})
			}
		})
	}
}

func TestPass_AMoveEndsWithARunningTask(t *testing.T) {
	const running, rejected = swarm.TaskStateRunning, swarm.TaskStateRejected
	home, drained := held{"a": homeAt("r:9")}, states{"a": "drain", "c": "down"}
	visited := held{"a": with(homeAt("r:9"), func(h *volumerpc.Held) { h.Visitor = "abc" })}
	moving := func(m object.VolumeMove) object.Volume {
		m.ID, m.To, m.Phase = "m", "b", cmp.Or(m.Phase, object.MoveCopied)
		return object.Volume{Move: &m}
	}
	greedy := func(spec *swarm.ServiceSpec) {
		spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 40}}
	}
	local := func(spec *swarm.ServiceSpec) {
		c := spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "uploads", Target: "/uploads"})
	}
	arrived := func(origin object.VolumeOrigin) object.Volume {
		left := object.VolumeCopy{Node: "b", Epoch: 1, Taken: ago(time.Minute), Until: ago(-time.Hour)}
		return object.Volume{Origin: origin, Left: "b", Arrived: ago(time.Second), Copies: []object.VolumeCopy{left}}
	}
	closed := volumerpc.Held{Ref: volumerpc.Ref{Epoch: 1}, Role: volumerpc.Closed, Lineage: "r:8"}
	both := held{"a": homeAt("r:8 m:1"), "b": inEpoch(1, copyAt("r:8"))}

	for name, test := range map[string]struct {
		world
		// want is the start of the description.
		want string
	}{
		"the tasks stop":                {world{v: moving(object.VolumeMove{}), held: home, more: service(nil, running)}, "a/2; stopping to b"},
		"not for a node without room":   {world{v: moving(object.VolumeMove{}), held: home, more: service(greedy, running)}, "a/2; ! b is not eligible because service db cannot run there (insufficient"},
		"nor for one that is away":      {world{v: moving(object.VolumeMove{}), held: home, nodes: states{"b": "away"}}, "a/2; copied to b"},
		"nor beside a plain container":  {world{v: moving(object.VolumeMove{}), held: visited}, "a/2; ! container abc on a has volume pg mounted"},
		"nor without their other data":  {world{v: moving(object.VolumeMove{}), held: home, more: service(local, running)}, "a/2; ! service db also has data in volume uploads"},
		"unless a user agrees":          {world{v: moving(object.VolumeMove{Force: true}), held: home, more: service(local, running)}, "a/2; stopping to b"},
		"a drain asks the scheduler":    {world{held: home, nodes: drained, more: service(greedy, running)}, "a/2; ! no node can take the volume from a: b is not eligible because service db"},
		"a drain leaves no data behind": {world{held: home, nodes: drained, more: service(local, running)}, "a/2; ! service db also has data in volume uploads"},
		"a drain waits for a container": {world{held: visited, nodes: drained}, "a/2; ! container abc"},
		"not for a user's refused move": {world{v: object.Volume{MoveError: "no", MoveFailed: ago(time.Second)}, held: home, nodes: drained}, "a/2; copying to b"},
		"failed drains back off":        {world{v: object.Volume{MoveError: "no", MoveFailed: ago(15 * time.Minute), MoveFailures: 3}, held: home, nodes: drained}, "a/2; ! no"},

		"a target that dies before it opens": {world{v: arrived(object.OriginCopy), held: held{"b": closed}, nodes: states{"a": "down"}}, "b/3 home; ! a could not open the volume"},
		"one refusal is bad luck":            {world{v: arrived(""), held: both, more: service(nil, rejected, swarm.TaskStateAssigned)}, "a/2; spare b"},
		"two take the volume back":           {world{v: arrived(""), held: both, more: service(nil, rejected, rejected, swarm.TaskStateAssigned)}, "a/2; copying to b"},
		"also to a drained node":             {world{v: arrived(""), held: both, nodes: states{"b": "drain"}, more: service(nil, rejected)}, "a/2; copying to b"},
		"not once a task has run":            {world{v: arrived(""), held: both, more: service(nil, rejected, rejected, running)}, "a/2; spare b"},
	} {
		if got := test.settle(t); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
	}
}
