// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/network"
)

func TestStandsIn_OnlyForANetworkThatIsNoLessProtected(t *testing.T) {
	plain := network.Network{Driver: "overlay"}
	encrypted := network.Network{Driver: "overlay", Options: map[string]string{"encrypted": ""}}
	switchedOff := network.Network{Driver: "overlay", Options: map[string]string{"encrypted": "false"}}
	elsewhere := network.Network{Driver: "overlay", IPAM: network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.9.0.0/24")}}}}
	for name, tt := range map[string]struct {
		inSkep, inDocker network.Network
		want             bool
	}{
		"both plain":               {inSkep: plain, inDocker: plain, want: true},
		"both encrypted":           {inSkep: encrypted, inDocker: encrypted, want: true},
		"encrypted only in Skep":   {inSkep: encrypted, inDocker: plain, want: true},
		"encrypted only in Docker": {inSkep: plain, inDocker: encrypted},
		"switched off in Skep":     {inSkep: switchedOff, inDocker: encrypted},
		"internal only in Docker":  {inSkep: plain, inDocker: network.Network{Driver: "overlay", Internal: true}},
		"another subnet":           {inSkep: elsewhere, inDocker: plain},
	} {
		if got := standsIn(tt.inSkep, tt.inDocker); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
