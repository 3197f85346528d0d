package apply_test

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/admin/config"
	"skep/appliance/nodefile/apply"
)

func TestCheck(t *testing.T) {
	t.Chdir(t.TempDir())
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	parse := func(text string) *config.Config {
		c, wrong := config.Parse([]byte(strings.ReplaceAll(text, "TAKEN", port)), "")
		if wrong != nil {
			t.Fatal(wrong)
		}
		return c
	}
	cards := func(list string) string { return "network: {interfaces: [" + list + "]}" }
	const ownPort = "admin: {listen: ['tcp://127.0.0.1:TAKEN'], tls: {client_ca: /ca.pem}}"
	for _, c := range []struct {
		from, to, want string
		image          bool
	}{
		{to: "log: {level: debug}"},
		{to: "data_dir: /elsewhere", want: "would start empty"},
		{to: "encryption: tpm", want: "encryption: supported only on Skep's OS image"},
		{to: "encryption: tpm", image: true},
		{to: "network: {ntp: [a]}", want: "network: supported only on Skep's OS image"},
		{to: "metadata: {containers: true}"},
		{from: "network: {ntp: [a]}", to: "network: {ntp: [a]}"},
		{to: cards("{match: {mac: '52:54:00:00:00:0A'}, dhcp: true}"), image: true},
		{to: cards("{match: {name: eth9}, dhcp: true}"), image: true, want: "no network interface eth9; it has eth0 (52:54:00:00:00:0a)"},
		{from: cards("{match: {name: eth9}, dhcp: true}"), to: cards("{match: {name: eth9}, dhcp: true}"), image: true},
		{to: cards("{bond: {of: [eth0, eth1]}}, {vlan: {id: 5, on: bond0}, dhcp: true}"), image: true},
		{to: cards("{bond: {of: [eth0, eth9]}, dhcp: true}"), image: true, want: "no network interface eth9"},
		{to: "swarm: {advertise: eth0}"},
		{to: "swarm: {advertise: eth9}", want: "swarm.advertise: this machine has no network interface eth9"},
		{to: "swarm: {init: {}}", want: "swarm: two cards"},
		{to: "swarm: {listen: '127.0.0.1:TAKEN'}", want: "already in use"},
		{to: "swarm: {listen: ':TAKEN'}", want: "already in use"},
		{from: "swarm: {listen: ':TAKEN'}", to: "swarm: {listen: '127.0.0.1:TAKEN'}"},
		{to: ownPort, want: "admin.listen: "},
		{from: ownPort, to: ownPort},
		{from: strings.Replace(ownPort, "127.0.0.1", "0.0.0.0", 1), to: ownPort},
		{to: "admin: {listen: ['unix:///proc/self/cwd/new.sock']}"},
		{to: "admin: {listen: ['unix:///proc/self/cwd/missing/new.sock']}", want: "no such file"},
		{to: "sysctls: {vm.swappiness: 1}"},
		{to: "sysctls: {vm.unheard_of: 1}", want: "no setting vm.unheard_of"},
		{to: "sysctls: {net.ipv4: 1}", want: "no setting net.ipv4"},
		{to: "modules: [unheard_of]", want: "no module unheard_of"},
	} {
		from := parse(c.from)
		m := apply.Preflight{
			Image: c.image, Listening: from.Admin.Listen,
			Interfaces: []api.Interface{{Name: "eth0", MAC: "52:54:00:00:00:0a"}, {Name: "eth1", MAC: "52:54:00:00:00:0b"}},
			Addresses: func(s config.Swarm) error {
				if s.Init != nil {
					return errors.New("two cards")
				}
				return nil
			},
		}
		to := parse(c.to)
		if !strings.Contains(c.to, "admin:") {
			m.Listening = to.Admin.Listen
		}
		if err = m.Check(t.Context(), from, to); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("from %q to %q: %v; want %q", c.from, c.to, err, c.want)
		}
	}
	if left, _ := os.ReadDir("."); len(left) > 0 {
		t.Errorf("the checks left %v", left)
	}
}
