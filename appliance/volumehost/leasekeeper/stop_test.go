package leasekeeper

import (
	"net/netip"
	"testing"

	"skep/net/lease"
)

func TestNoteStop_MarksOnlyTheLeasesOfHomes(t *testing.T) {
	leases := lease.In(t.TempDir())
	begin := func(volume string, ask ...netip.Addr) {
		t.Helper()
		if err := leases.Replace(volume, "", &lease.Terms{Key: []byte(volume), Ask: ask}); err != nil {
			t.Fatal(err)
		}
	}
	begin("standby")
	if hasHome, err := noteStop(leases); hasHome || err != nil {
		t.Errorf("a standby has something to announce: %t, %v", hasHome, err)
	}
	begin("home", netip.IPv6Loopback())
	begin("handedOver", netip.IPv6Loopback())
	if err := leases.NoteStopped("handedOver", 7); err != nil {
		t.Fatal(err)
	}
	if hasHome, err := noteStop(leases); !hasHome || err != nil {
		t.Errorf("a home has nothing to announce: %t, %v", hasHome, err)
	}
	for volume, want := range map[string]lease.Notice{"standby": {}, "home": {Shutdown: true}, "handedOver": {Shutdown: true, Stopped: 7}} {
		if got := leases.State(volume).Notice; got != want {
			t.Errorf("%s has the notice %+v, want %+v", volume, got, want)
		}
	}
	if leases.Lapsed("home") {
		t.Error("no container may start after the node has started again")
	}
}
