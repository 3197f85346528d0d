package swarmcheck

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestStaying_NoHintStartsATaskWithoutItsData(t *testing.T) {
	drained := func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }
	excluded := func(n *object.Node) { n.Spec.Labels = map[string]string{"disk": "slow"} }
	down := func(n *object.Node) { n.Status.State = swarm.NodeStateDown }
	bySlot := mount.Mount{Type: mount.TypeVolume, Source: "pg{{.Task.Slot}}"}
	directory := mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}
	withOptions := mount.Mount{Type: mount.TypeVolume, Source: "pg", VolumeOptions: &mount.VolumeOptions{
		DriverConfig: &mount.Driver{Options: map[string]string{"type": "none", "o": "bind", "device": "/srv/pg"}},
	}}
	for name, tt := range map[string]struct {
		mount       mount.Mount
		change      func(*object.Node)
		hint, label string
	}{
		"volume, drained":     {mount: bySlot, change: drained, hint: "skep volume adopt pg1 --node n1", label: "'skep.data.anywhere=pg{{.Task.Slot}}'"},
		"volume, down":        {mount: bySlot, change: down, hint: "on n1: systemctl start skep", label: "'skep.data.anywhere=pg{{.Task.Slot}}'"},
		"directory, drained":  {mount: directory, change: drained, hint: "skep node update --availability pause n1", label: "skep.data.anywhere=/srv/pg"},
		"mount options":       {mount: withOptions, change: drained, hint: "skep node update --availability pause n1", label: "skep.data.anywhere=pg"},
		"directory, excluded": {mount: directory, change: excluded, hint: "skep node inspect --pretty n1", label: "skep.data.anywhere=/srv/pg"},
	} {
		spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{tt.mount}},
			Placement:     &swarm.Placement{Constraints: []string{"node.labels.disk!=slow"}},
		}}
		spec.Name, spec.Mode.Replicated = "db", &swarm.ReplicatedService{}
		n := &object.Node{}
		n.ID, n.Description.Hostname, n.Status.State = "idn1", "n1", swarm.NodeStateReady
		tt.change(n)
		s := storetest.New(t)
		var svc *object.Service
		s.Write(t, func(tx *store.Tx) {
			svc = store.CreateService(tx, spec, nil)
			tx.Create(n)
		})
		svc, _ = s.Snapshot().Services.Get(svc.ID)
		task := &object.Task{ID: "t", ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: n.ID, DesiredState: swarm.TaskStateRunning}
		task.Status.State = swarm.TaskStateRunning
		s.Write(t, func(tx *store.Tx) { tx.Create(task) })

		found := staying(problems.Facts{Nodes: []swarm.Node{n.Node}}, s.Snapshot())
		if len(found) != 1 || !strings.HasPrefix(found[0].Hint, tt.hint) || !strings.Contains(strings.Join(found[0].Details, "\n"), tt.label) {
			t.Errorf("%s: got %+v, want the hint %q and the label %s", name, found, tt.hint, tt.label)
		}
	}
}
