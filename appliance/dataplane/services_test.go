package dataplane

import (
	"net/netip"
	"slices"
	"testing"

	"skep/appliance/wire"
)

func TestServedVIPs_HaveIPv6OnlyIfATaskHas(t *testing.T) {
	both, four := addrs("10.0.1.2", "fd00::2"), addrs("10.0.1.2")
	with, without := wire.Endpoint{Addresses: addrs("10.0.1.3", "fd00::3")}, wire.Endpoint{Addresses: addrs("10.0.1.4")}
	for name, tt := range map[string]struct {
		endpoints []endpoint
		want      []netip.Addr
	}{
		"no task":             {nil, both},
		"one without":         {[]endpoint{{without, active}}, four},
		"one without starts":  {[]endpoint{{without, absent}}, four},
		"one with starts":     {[]endpoint{{with, absent}}, both},
		"both kinds":          {[]endpoint{{without, active}, {with, active}}, both},
		"the last with stops": {[]endpoint{{without, active}, {with, draining}}, four},
	} {
		if got := servedVIPs(both, tt.endpoints); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
