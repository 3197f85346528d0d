package engine_test

import (
	"testing"

	"skep/admin"
)

func TestNetworkCreate_KeepsTheHostForAdmins(t *testing.T) {
	n := newNode(t)
	n.role = admin.Operator
	for set, want := range map[string]int{
		`"IPAM":{"Config":[{"Subnet":"10.1.0.0/24"}]}`:         201,
		`"IPAM":{"Config":[{"Subnet":"10.0.0.0/7"}]}`:          403,
		`"Driver":"macvlan"`:                                   403,
		`"Options":{"com.docker.network.bridge.name":"lan"}`:   403,
		`"Options":{"com.docker.network.host_ipv6":"fd00::1"}`: 403,
	} {
		if status, text := n.call(t, "POST /networks/create", `{"Name":"own",`+set+`}`); status != want {
			t.Errorf("%s: got %d %s, want %d", set, status, text, want)
		}
	}
}
