// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/network"

	"skep/net/attach"
	"skep/net/ipam"
)

// define defines the network of a request on a node with the network "old" and the
// configuration "plan".
func define(t *testing.T, request string) (n *attach.LocalNetwork, err error) {
	t.Helper()
	node := attach.LocalNode{
		Connected: []netip.Prefix{netip.MustParsePrefix("192.168.1.0/24")}, Routed: []netip.Prefix{netip.MustParsePrefix("172.17.0.0/16")},
		Ranges4: ipam.NodeRanges(), Ranges6: []ipam.Range{{Base: netip.MustParsePrefix("fd01::/48"), Bits: 64}},
	}
	for _, text := range []string{`"Name":"old"`, `"Name":"plan","ConfigOnly":true,` + subnet(`10.5.0.0/24`, ""), request} {
		req := network.CreateRequest{Name: "new"}
		if err = json.Unmarshal([]byte("{"+text+"}"), &req); err != nil {
			t.Fatal(err)
		}
		n, err = attach.DefineLocal(req, strings.Repeat("a", 64), time.Time{}, node)
		node.Networks = append(node.Networks, n)
	}
	return n, err
}

func subnet(prefix, more string) string {
	return `"IPAM":{"Config":[{"Subnet":"` + prefix + `"` + more + `}]}`
}

func option(key, value string) string {
	return `"Options":{"com.docker.network.` + key + `":"` + value + `"}`
}

func TestDefine_ChoosesWhatIsLeftOpen(t *testing.T) {
	for _, tt := range [][2]string{
		{``, "[172.18.16.0/20]"},
		{`"EnableIPv6":true`, "[172.18.16.0/20 fd01::/64]"},
		{`"EnableIPv6":true,"EnableIPv4":false`, "[fd01::/64]"},
		{`"ConfigFrom":{"Network":"plan"}`, "[10.5.0.0/24]"},
		{subnet("fd02::/80", ""), "[172.18.16.0/20 fd02::/80]"},
		{subnet("172.17.5.0/24", ""), "[172.17.5.0/24]"},
		{subnet("192.168.1.0/24", "") + `,"Driver":"macvlan","Options":{"parent":"eth0"}`, "[192.168.1.0/24]"},
	} {
		if n, err := define(t, tt[0]); err != nil || fmt.Sprint(n.Subnets()) != tt[1] {
			t.Errorf("%s: got %+v, %v; want %s", tt[0], n, err, tt[1])
		}
	}
}

func TestDefine_SaysWhatIsWrong(t *testing.T) {
	for _, tt := range [][2]string{
		{`"Name":"old"`, "network with name old already exists"},
		{`"Name":"container:x"`, "invalid network name"},
		{`"Scope":"swarm"`, "use the scope local"},
		{`"EnableIPv4":false`, "IPv4 or IPv6 must be enabled"},
		{`"Driver":"macvlan"`, "--opt parent="},
		{`"ConfigFrom":{"Network":"old"}`, `configuration network "old" not found`},
		{`"ConfigFrom":{"Network":"plan"},` + option("driver.mtu", "1400"), "cannot have its own"},
		{subnet("172.18.0.0/16", ""), "in use by network old"},
		{subnet("192.168.1.128/25", ""), "in use by an interface"},
		{subnet("10.1.0.1/24", ""), "it should be 10.1.0.0/24"},
		{subnet("10.1.0.0/32", ""), "at least four addresses"},
		{subnet("10.1.0.0/24", `,"Gateway":"10.2.0.1"`), "not a host address in"},
		{subnet("10.1.0.0/24", `,"IPRange":"10.2.0.0/25"`), "not in subnet"},
		{subnet("fd02::/64", "") + `,"EnableIPv6":false`, "needs IPv6"},
		{option("mtu", "1400"), "com.docker.network.driver.mtu"},
		{option("driver.mtu", "1000") + `,"EnableIPv6":true`, "too small for IPv6"},
		{option("bridge.enable_icc", "no"), "true or false"},
		{option("bridge.name", "a/b"), "1 to 15 letters"},
		{option("bridge.gateway_mode_ipv4", "isolated"), "for internal networks"},
	} {
		if _, err := define(t, tt[0]); err == nil || !strings.Contains(err.Error(), tt[1]) {
			t.Errorf("%s: got %v, want %q", tt[0], err, tt[1])
		}
	}
}

func TestDefine_FindsAConfigurationByItsIDFirst(t *testing.T) {
	node := attach.LocalNode{Networks: []*attach.LocalNetwork{
		{Network: network.Network{ID: "second", Name: "first", ConfigOnly: true, EnableIPv4: true}},
		{Network: network.Network{ID: "first", Name: "plan", ConfigOnly: true, EnableIPv4: true}},
	}, Ranges4: ipam.NodeRanges()}
	req := network.CreateRequest{Name: "new", ConfigFrom: &network.ConfigReference{Network: "first"}}
	if n, err := attach.DefineLocal(req, "id", time.Time{}, node); err != nil || n.ConfigFrom.Network != "plan" {
		t.Errorf("got %+v, %v", n, err)
	}
}

func TestStore_SetsADamagedFileAside(t *testing.T) {
	n, err := define(t, option("driver.mtu", "1400"))
	if err != nil {
		t.Fatal(err)
	}
	s := attach.LocalStore(t.TempDir())
	damaged := filepath.Join(string(s), strings.Repeat("b", 64)+".json")
	if err = errors.Join(s.Save(n), os.WriteFile(damaged, []byte("{"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if all, err := s.Load(slog.New(slog.DiscardHandler)); err != nil || len(all) != 1 || all[0].Settings.MTU != 1400 {
		t.Errorf("got %+v, %v", all, err)
	}
	if _, err = os.Stat(damaged + ".damaged"); err != nil {
		t.Error(err)
	}
}
