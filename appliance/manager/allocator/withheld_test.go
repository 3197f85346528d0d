package allocator_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/allocator"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func setState(t *testing.T, s *storetest.Local, state swarm.NodeState) {
	t.Helper()
	s.Write(t, func(tx *store.Tx) {
		n, _ := s.Snapshot().Nodes.Get("n2")
		n = object.Copy(n)
		n.Status.State, n.StateSince = state, time.Now().UnixNano()
		tx.Update(n)
	})
}

// absence is a full network of which web has given up the address of t1 while node n2 was away.
func absence(t *testing.T, level object.Format, noticedLate bool) (s *storetest.Local, step func() time.Time) {
	t.Helper()
	s = swarmOf(t, "a subnet=10.9.0.0/29") // the gateway, two virtual addresses, and three tasks
	s.Write(t, func(tx *store.Tx) {
		c := object.Copy(s.Snapshot().Cluster())
		if level > object.BaseFormat {
			c.Format = level
		}
		tx.Update(c)
		tx.Create(&object.Node{Node: swarm.Node{ID: "n2", Description: swarm.NodeDescription{Hostname: "two"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}})
		other := &object.Service{}
		other.ID, other.Spec.Name = "other", "other"
		other.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "a"}}
		tx.Create(other)
	})
	step = watch(t, s, allocator.New())
	newTask(t, s, "t1", "t2", "t3")
	step()
	time.Sleep(time.Hour)
	if !noticedLate {
		setState(t, s, swarm.NodeStateDisconnected)
	}
	endTask(t, s, "t1", swarm.TaskStateShutdown)
	step()
	if noticedLate {
		time.Sleep(10 * time.Second)
		setState(t, s, swarm.NodeStateDown)
	}
	step()
	time.Sleep(24 * time.Hour)
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{ID: "o1", ServiceID: "other", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateNew}})
	})
	return s, step
}

func waits(t *testing.T, s *storetest.Local, want bool) {
	t.Helper()
	if got := showTask(t, s, "o1"); strings.Contains(got, "docker node rm two") != want || !want && !strings.Contains(got, "10.9.0.") {
		t.Fatalf("the task of another service: %s", got)
	}
}

func TestPlan_WithholdsAnAddressUntilTheNodeThatKnowsItIsBack(t *testing.T) {
	for _, noticedLate := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, step := absence(t, object.CurrentFormat, noticedLate)
			step()
			waits(t, s, true)
			setState(t, s, swarm.NodeStateReady)
			next := step()
			waits(t, s, true)
			time.Sleep(time.Until(next))
			step()
			waits(t, s, false)
			if n, _ := s.Snapshot().Networks.Get("a"); len(n.Withheld) > 0 {
				t.Errorf("the record is left: %v", n.Withheld)
			}
		})
	}
}

func TestPlan_GivesAWithheldAddressToItsOwnService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, step := absence(t, object.CurrentFormat, false)
		newTask(t, s, "t4")
		step()
		if got := showTask(t, s, "t4"); !strings.Contains(got, "(www) 10.9.0.") {
			t.Error(got)
		}
	})
}

func TestPlan_ANewLeaderWithholdsUntilTheNodeIsRemoved(t *testing.T) {
	for _, level := range []object.Format{object.BaseFormat, object.CurrentFormat} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := absence(t, level, false)
			if level == object.CurrentFormat { // it needs no history
				task, _ := s.Snapshot().Tasks.Get("t1")
				s.Write(t, func(tx *store.Tx) { tx.Delete(task) })
			}
			step := watch(t, s, allocator.New())
			step()
			waits(t, s, true)
			n, _ := s.Snapshot().Nodes.Get("n2")
			s.Write(t, func(tx *store.Tx) { tx.Delete(n) })
			step()
			waits(t, s, false)
		})
	}
}

func TestPlan_InASmallNetworkATaskInheritsTheAddressThatAnAbsentNodeKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := swarmOf(t, "a subnet=10.9.0.0/29")
		inherits(t, s, swarm.NodeStateDisconnected)
	})
}

func TestPlan_InASmallRoutingMeshATaskInheritsBeforeAnAbsenceIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := swarmOf(t, "a subnet=10.9.0.0/29")
		s.Write(t, func(tx *store.Tx) {
			n, _ := s.Snapshot().Networks.Get("a")
			n = object.Copy(n)
			n.Spec.Ingress = true
			tx.Update(n)
		})
		inherits(t, s, swarm.NodeStateReady)
	})
}

// inherits replaces a task while node n2 has a state, and wants the new one to get the old address.
func inherits(t *testing.T, s *storetest.Local, state swarm.NodeState) {
	t.Helper()
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Node{Node: swarm.Node{ID: "n2"}}) })
	step := watch(t, s, allocator.New())
	newTask(t, s, "old")
	step()
	address := showTask(t, s, "old")
	setState(t, s, state)
	endTask(t, s, "old", swarm.TaskStateRunning)
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{ID: "new", ServiceID: "web", Replaces: "old", DesiredState: swarm.TaskStateReady, Status: swarm.TaskStatus{State: swarm.TaskStateNew}})
	})
	step = watch(t, s, allocator.New())
	step()
	endTask(t, s, "old", swarm.TaskStateShutdown)
	step()
	if got := showTask(t, s, "new"); got != address || !strings.Contains(got, "10.9.0.") {
		t.Errorf("got %s, want %s", got, address)
	}
}
