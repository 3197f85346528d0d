package address

import (
	"net/netip"
	"testing"
)

func TestSuccessor_IsTheOnlyNearestAddress(t *testing.T) {
	links := []Link{
		{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.11")}},
		{Name: "eth1", Addrs: []netip.Addr{netip.MustParseAddr("10.0.1.5")}},
	}
	for was, want := range map[string]string{
		"10.0.1.5":    "10.0.1.5",
		"10.0.0.1":    "10.0.0.11",
		"10.0.2.1":    "10.0.2.1", // both are as near
		"192.168.0.1": "192.168.0.1",
	} {
		if got := Successor(netip.MustParseAddr(was), links); got.String() != want {
			t.Errorf("%s is followed by %s, want %s", was, got, want)
		}
	}
}
