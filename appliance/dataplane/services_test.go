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
		endpoints []backendRecord
		want      []netip.Addr
	}{
		"no task":             {nil, both},
		"one without":         {[]backendRecord{{without, active}}, four},
		"one without starts":  {[]backendRecord{{without, absent}}, four},
		"one with starts":     {[]backendRecord{{with, absent}}, both},
		"both kinds":          {[]backendRecord{{without, active}, {with, active}}, both},
		"the last with stops": {[]backendRecord{{without, active}, {with, draining}}, four},
	} {
		if got := servedVIPs(both, tt.endpoints); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
