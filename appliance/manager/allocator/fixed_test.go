package allocator_test

import (
	"strings"
	"testing"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func askFor(t *testing.T, s *storetest.Local, address string) {
	t.Helper()
	s.Write(t, func(tx *store.Tx) {
		svc, _ := s.Snapshot().Services.Get("web")
		svc = object.Copy(svc)
		svc.Spec.TaskTemplate.Networks[0].DriverOpts = map[string]string{labelspec.FixedIPv4: address}
		tx.Update(svc)
	})
}

func TestPlan_GivesEachTaskTheAddressThatItsServiceAsksFor(t *testing.T) {
	s := swarmOf(t, "a subnet=10.9.0.0/24")
	askFor(t, s, "10.9.0.2") // which the service's virtual address would get
	for _, task := range []string{"first", "its successor"} {
		newTask(t, s, task)
		plan(t, s)
		if got := showTask(t, s, task); got != "a(www) 10.9.0.2/24" {
			t.Errorf("%s: %s", task, got)
		}
	}
	askFor(t, s, "10.9.0.3")
	newTask(t, s, "late")
	plan(t, s)
	if got := showTask(t, s, "late"); !strings.Contains(got, "10.9.0.3: service web already has that address") {
		t.Errorf("with the virtual address: %s", got)
	}
}

func TestPlan_PassesOverReservedAddresses(t *testing.T) {
	s := swarmOf(t, "a subnet=10.9.0.0/24")
	s.Write(t, func(tx *store.Tx) {
		n, _ := s.Snapshot().Networks.Get("a")
		n = object.Copy(n)
		n.Spec.Labels = map[string]string{labelspec.Reserved: "10.9.0.2,10.9.0.4"}
		tx.Update(n)
	})
	newTask(t, s, "t")
	plan(t, s)
	if got := showTask(t, s, "t"); got != "a(www) 10.9.0.5/24" {
		t.Error(got)
	}
}
