package config_test

import (
	"reflect"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestParse_TakesTheNetworksOfHosters(t *testing.T) {
	for _, c := range []struct{ keys, problem string }{
		{keys: `addresses: [203.0.113.7/32], gateway: 203.0.113.1`},
		{keys: `addresses: [203.0.113.7/24, "2001:db8::7/64"], gateway: [203.0.113.1, "fe80::1"]`},
		{keys: `dhcp: true, addresses: ["2001:db8::7/64"], gateway: "fe80::1"`},
		{keys: `dhcp6: true, search: [example.com], routes: [{to: "2001:db8:1::/48", via: "2001:db8::1", metric: 5}, {to: 10.0.0.0/8}]`},
		{`dhcp: true, gateway: [10.0.0.1, 10.0.0.2]`, "gateway[1]: is a second gateway for IPv4"},
		{`dhcp: true, gateway: "2001:db8::1"`, "gateway: 2001:db8::1 cannot be reached: the interface has no IPv6 address"},
		{`dhcp: true, gateway: 0.0.0.0`, "want the address of a router"},
		{`dhcp: true, routes: [{to: 10.0.0.0/8, via: "fe80::1"}]`, "via: fe80::1 cannot be the gateway for 10.0.0.0/8; want an IPv4 address"},
		{`routes: [{to: 10.0.0.0/8, via: 10.0.0.1}]`, "via: 10.0.0.1 cannot be reached"},
		{`dhcp: true, routes: [{via: 10.0.0.1}]`, "routes[0]: the key 'to' is missing"},
		{`routes: [{to: 10.0.0.1/8}]`, "want a range such as"},
		{`search: ["a b"]`, "want a domain"},
	} {
		got, err := config.Parse([]byte("network: {interfaces: [{match: {name: eth0}, "+c.keys+"}]}"), "f")
		if err != nil || c.problem != "" {
			if err == nil || c.problem == "" || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v; want %q", c.keys, err, c.problem)
			}
			continue
		}
		text, _ := got.YAML()
		if again, err := config.Parse(text, "shown"); err != nil || !reflect.DeepEqual(again.Network, got.Network) {
			t.Errorf("%s is shown as\n%s%v", c.keys, text, err)
		}
	}
}
