package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"skep/net/link/vmtest"
	"skep/store/needs"
)

func TestSet_IsUndoneByTheOldSettings(t *testing.T) {
	needs.Modules(t)
	const (
		a = `{match: {name: s0}, addresses: [203.0.113.7/32, 10.1.0.1/24, 10.1.0.2/24, "2001:db8::7/64"], gateway: [203.0.113.1, "fe80::1"],
			routes: [{to: 10.2.0.0/16, via: 10.1.0.9, metric: 7}, {to: 10.3.0.0/16}], dns: ["fe80::53"], search: [a.example]}`
		b     = `{match: {name: s0}, addresses: [10.1.0.2/24, "2001:db8::7/128"], gateway: [10.1.0.254, "2001:db8:f::1"], mtu: 1400}, {match: {name: s9}}`
		wantA = "10.1.0.1/24, 10.1.0.2/24, 2001:db8::7/64, 203.0.113.7/32, to 0.0.0.0/0 via 203.0.113.1, " +
			"to 10.2.0.0/16 via 10.1.0.9, to 10.3.0.0/16 via <nil>, to ::/0 via fe80::1, mtu 1500"
	)
	card := plugged(t, "s0")
	unplugged, _ := cable(t, "s1")
	r := start(t, a, card, unplugged)
	for range 2 {
		expect(t, kernel(t, "s0"), wantA)
		expect(t, r.resolvText(), "nameserver fe80::53%s0\nsearch a.example\n")
		expect(t, r.problemText(), "")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		check(t, r.Await(ended))

		r.set(t, b)
		expect(t, kernel(t, "s0"), "10.1.0.2/24, 2001:db8::7/128, to 0.0.0.0/0 via 10.1.0.254, to ::/0 via 2001:db8:f::1, mtu 1400")
		expect(t, r.shown(), "10.1.0.2 (s0), 2001:db8::7 (s0)")
		expect(t, r.problemText(), fmt.Sprintf("s9:no such network interface; this machine has s0 (%s), s1 (%s)", card.MAC, unplugged.MAC))
		r.set(t, a)
	}
	link, err := netlink.LinkByName("s0")
	check(t, err)
	check(t, netlink.LinkSetDown(link))
	eventually(t, wantA, func() string { return kernel(t, "s0") })
}

func TestRescan_FindsANewCard(t *testing.T) {
	needs.Modules(t)
	r := start(t, `{match: {name: n0}, addresses: [10.4.0.1/24]}`, Card{Name: "n0"})
	plugged(t, "n0")
	r.Rescan()
	r.await(t)
	eventually(t, "", r.problemText)
	expect(t, r.shown(), "10.4.0.1 (n0)")
}

func TestSet_MakesAndRemovesBondsAndVLANs(t *testing.T) {
	if !vmtest.Inside() {
		vmtest.Run(t, vmtest.Machine{Tests: "^" + t.Name() + "$", Modules: []string{"veth", "8021q", "bonding", "af_packet"}})
		return
	}
	first, second := plugged(t, "b0"), plugged(t, "b1")
	a := `{vlan: {id: 20, on: bond0}, addresses: [10.9.0.1/24], gateway: 10.9.0.254}, {bond: {of: [b0, "` + second.MAC + `"]}, mtu: 9000}`
	b := `{match: {name: b0}, addresses: [10.7.0.1/24], mtu: 1400}, {vlan: {id: 20, on: "` + second.MAC + `"}, addresses: [10.9.0.2/24]}`
	state := func() string {
		return strings.Join([]string{kernel(t, "b0"), kernel(t, "b1"), kernel(t, "bond0"), kernel(t, "vlan20")}, "; ")
	}
	const wantA = "in bond0, mtu 9000; in bond0, mtu 9000; mtu 9000; 10.9.0.1/24, to 0.0.0.0/0 via 10.9.0.254, mtu 9000"
	r := start(t, a, first, second)
	for _, step := range []struct{ settings, want string }{
		{a, wantA},
		{b, "10.7.0.1/24, mtu 1400; mtu 1500; absent; 10.9.0.2/24, mtu 1500"},
		{a, wantA},
		{strings.Replace(a, "of:", "mode: balance-xor, of:", 1), wantA},
		{strings.Replace(a, "9000", "1300", 1), strings.ReplaceAll(wantA, "9000", "1300")},
		{a, wantA},
		{"", "mtu 1500; mtu 1500; absent; absent"},
		{a, wantA},
	} {
		r.set(t, step.settings)
		expect(t, state(), step.want)
		expect(t, r.problemText(), "")
	}
	eventually(t, "up", func() string {
		link, err := netlink.LinkByName("vlan20")
		check(t, err)
		return link.Attrs().OperState.String()
	})

	far, err := netlink.LinkByName("b1far")
	check(t, err)
	check(t, netlink.LinkSetDown(far))
	eventually(t, "b1:no carrier, so bond0 runs without this interface: check the cable", r.problemText)
	check(t, netlink.LinkSetUp(far))
	eventually(t, "", r.problemText)
}

func TestCards_AreLinksWithADevice(t *testing.T) {
	needs.Modules(t)
	root := t.TempDir()
	for path, text := range map[string]string{
		"eth0/device": "", "eth0/address": "02:00:00:00:00:01\n",
		"eth1/device": "", "eth1/address": "02:00:00:00:00:01\n", "eth1/bonding_slave/perm_hwaddr": "02:00:00:00:00:02\n",
		"eth2/device": "", "eth2/address": "02:00:00:00:00:01\n", "eth2/master/device": "",
		"veth0/address": "02:00:00:00:00:03\n",
	} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, path), []byte(text), 0o644))
	}
	expect(t, fmt.Sprint(cardsIn(root)), "[{eth0 02:00:00:00:00:01} {eth1 02:00:00:00:00:02}]")
}

func TestResolvConf_HasThreeServersAndOnlyDomains(t *testing.T) {
	a := netip.MustParseAddr
	got := resolvConf([]netip.Addr{a("10.0.0.1"), a("10.0.0.1"), a("fd00::1"), a("10.0.0.2"), a("10.0.0.3")}, []string{"a.example.", "a.example", "b\nnameserver 10.6.6.6"})
	expect(t, string(got), "nameserver 10.0.0.1\nnameserver fd00::1\nnameserver 10.0.0.2\nsearch a.example\n")
}
