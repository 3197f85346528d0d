package dispatcher_test

import (
	"fmt"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

// succession is a slot in an update. Its old task served the published port 8080 at port 80.
type succession struct {
	service   object.Service
	old, next object.Task
	other     object.Task
	oldNode   object.Node
	revision  object.Revision
}

func newSuccession() *succession {
	s := &succession{}
	s.service.ID, s.service.Spec.Name = "web", "web"
	s.service.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
	s.oldNode.ID = "n1"
	port := swarm.PortConfig{Protocol: network.TCP, TargetPort: 80, PublishedPort: 8080}
	s.other = object.Task{ID: "other", ServiceID: "web", Slot: 2, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	s.old = object.Task{
		ID: "old", ServiceID: "web", Slot: 1, NodeID: "n1", SpecVersion: swarm.Version{Index: 1}, RunningSince: 1,
		Ports: []swarm.PortConfig{port}, Status: swarm.TaskStatus{State: swarm.TaskStateShutdown},
	}
	s.next = object.Task{
		ID: "next", ServiceID: "web", Slot: 1, NodeID: "n1", SpecVersion: swarm.Version{Index: 2},
		Ports: []swarm.PortConfig{port}, Status: swarm.TaskStatus{State: swarm.TaskStateAssigned},
	}
	return s
}

// unpublish takes the port from the new task, and returns that task's revision.
func (s *succession) unpublish() *object.Revision {
	s.next.Ports = nil
	s.revision.Service.Labels = map[string]string{}
	return &s.revision
}

func TestWithAwait_AsksOfANewTaskWhatTheOldOneServed(t *testing.T) {
	const nothing = "<nil>"
	for name, c := range map[string]struct {
		change func(*succession)
		want   string
	}{
		"the same port":           {func(*succession) {}, "&{[80] [] false}"},
		"a port that is new":      {func(s *succession) { s.next.Ports = append(s.next.Ports, swarm.PortConfig{TargetPort: 81}) }, "&{[80] [] false}"},
		"a port that is moved":    {func(s *succession) { s.next.Ports[0].TargetPort = 81 }, "&{[81] [] true}"},
		"UDP":                     {func(s *succession) { s.old.Ports[0].Protocol = network.UDP }, "&{[] [80] false}"},
		"no other task serves":    {func(s *succession) { s.other.DesiredState = swarm.TaskStateShutdown }, "&{[80] [] true}"},
		"the old one served some": {func(s *succession) { s.old.SetServing(object.ServesSomePorts) }, "&{[80] [] true}"},
		"the old one served none": {func(s *succession) { s.old.SetServing(object.ServesNoPorts) }, nothing},
		"the old one had more":    {func(s *succession) { s.old.Served = object.Served{Ports: []uint16{9000}} }, "&{[80 9000] [] false}"},
		"a route replaces it":     {func(s *succession) { s.unpublish().Routed = []uint16{81} }, "&{[81] [] false}"},
		"another is exposed":      {func(s *succession) { s.unpublish().Service.Labels[labelspec.Expose] = "50051" }, nothing},
		"it is only exposed now":  {func(s *succession) { s.unpublish().Service.Labels[labelspec.Expose] = "80" }, "&{[80] [] false}"},
		"it is only unpublished":  {func(s *succession) { s.unpublish() }, "&{[80] [] false}"},
		"the old one never ran":   {func(s *succession) { s.old.RunningSince = 0 }, nothing},
		"no update":               {func(s *succession) { s.service.UpdateStatus = nil }, nothing},
		"it runs already":         {func(s *succession) { s.next.Status.State = swarm.TaskStateRunning }, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			s, local := newSuccession(), storetest.New(t)
			c.change(s)
			local.Write(t, func(tx *store.Tx) {
				tx.Create(&s.oldNode)
				tx.Create(&s.service)
				tx.Create(&s.old)
				tx.Create(&s.other)
			})
			sent := dispatcher.WithAwait(local.Snapshot(), &s.next, &s.revision)
			if got := fmt.Sprint(sent.Await); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestWithNames_OnlyTheOneTaskOfAStacksServiceOwnsThem(t *testing.T) {
	for name, c := range map[string]struct {
		stack    string
		replicas uint64
		want     bool
	}{
		"one task": {"shop", 1, true},
		"replicas": {"shop", 2, false},
		"no stack": {"", 1, false},
	} {
		s, local := newSuccession(), storetest.New(t)
		s.service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &c.replicas}
		local.Write(t, func(tx *store.Tx) { tx.Create(&s.service) })
		rev := &object.Revision{Service: swarm.Annotations{Labels: map[string]string{labelspec.Stack: c.stack}}}
		if got := dispatcher.WithNames(local.Snapshot(), &s.next, rev).OwnsNames; got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
