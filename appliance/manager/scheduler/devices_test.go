package scheduler_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/devicespec"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestPlan_PlacesByDevices(t *testing.T) {
	current := func(n *object.Node) { n.Description.Engine.Labels = object.WithFormat(nil) }
	cards := func(n *object.Node) {
		names := []string{"nvidia.com/gpu=0", "nvidia.com/gpu=1"}
		devicespec.Inventory{Names: names, Units: names}.AddTo(&n.Description)
	}
	shares := func(gpus string) swarm.TaskSpec {
		return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Labels: map[string]string{labelspec.GPUs: gpus}}}
	}
	reserves := func(kind string, n int64) swarm.TaskSpec {
		generic := []swarm.GenericResource{{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: kind, Value: n}}}
		return swarm.TaskSpec{Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{GenericResources: generic}}}
	}
	one := reserves("nvidia.com/gpu", 1)
	for _, tt := range []struct {
		name string
		// running is on the only node with cards.
		running, pending swarm.TaskSpec
		// updated is set if both are of one service.
		updated bool
		want    string
	}{
		{name: "shared", running: shares("all"), pending: shares("device=1"), want: "new-1 cards"},
		{name: "too few", pending: shares("3"), want: "missing GPU or other CDI device on 2 nodes"},
		{name: "another kind", pending: reserves("amd.com/gpu", 1), want: "missing GPU or other CDI device on 2 nodes"},
		{name: "one each", running: one, pending: one, want: "new-1 cards"},
		{name: "all reserved", running: reserves("nvidia.com/gpu", 2), pending: one, want: "insufficient resources on 1 node"},
		{name: "sharing a reserved one", running: one, pending: shares("1"), want: "other tasks have reserved the devices on 1 node"},
		{name: "reserving a shared one", running: shares("1"), pending: one, want: "other tasks share the devices on 1 node"},
		{name: "an update from sharing", running: shares("all"), pending: one, updated: true, want: "cards"},
	} {
		s, _ := swarmOf(t, swarm.ServiceSpec{}, node("bare", current), node("cards", current, cards))
		s.Write(t, func(tx *store.Tx) {
			c := &object.Cluster{Format: object.BaseFormat}
			c.ID = "swarm"
			tx.Create(c)
		})
		service := func(name string, task swarm.TaskSpec) (svc *object.Service) {
			s.Write(t, func(tx *store.Tx) {
				svc = store.CreateService(tx, swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}, TaskTemplate: task}, nil)
				if len(object.SharedDevices(&task)) > 0 {
					store.GrantDevices(tx, svc)
				}
			})
			svc, _ = s.Snapshot().Services.Get(svc.ID)
			return svc
		}
		old := service("old", tt.running)
		create(t, s, on(pending(old, 1), "cards", swarm.TaskStateRunning))
		if tt.updated {
			spec := object.Copy(old.Spec)
			spec.TaskTemplate = tt.pending
			s.Write(t, func(tx *store.Tx) { store.UpdateService(tx, old, spec, nil) })
			old, _ = s.Snapshot().Services.Get(old.ID)
			create(t, s, pending(old, 2))
		} else {
			create(t, s, pending(service("new", tt.pending), 1))
		}
		if got := strings.Join(once(s, time.Now()), "\n"); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
