package config_test

import (
	"reflect"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestContainers_AreChecked(t *testing.T) {
	for keys, want := range map[string]string{
		"subnet: 172.30.0.0/16":                          "",
		"subnet: 172.30.0.1/24":                          "",
		"subnet: 172.30.0.9/24":                          "the node always takes the first address",
		"subnet: 172.30.0.0/30":                          "from /8 to /29",
		"subnet: 127.0.0.0/16":                           "want an IPv4 range",
		"subnet: 'fd00::/64'":                            "want an IPv4 range",
		"address_pools: [{base: 10.9.0.0/16}]":           "",
		"address_pools: [{size: 24}]":                    "base is missing",
		"address_pools: [{base: }]":                      "base is missing",
		"address_pools: [{base: 10.9.0.0/24, size: 16}]": "do not fit",
		"dns: {servers: [10.0.0.1], search: [.]}":        "",
		"dns: {servers: [127.0.0.53]}":                   "that containers can reach",
		`dns: {options: ["a\nnameserver 10.0.0.1"]}`:     "one option",
		"ulimits: {nofile: 1024, core: '-1:-1'}":         "",
		"ulimits: {nofile: 1024:4096}":                   "",
		"ulimits: {memlock: unlimited}":                  "or -1 for none",
		"ulimits: {nofiles: 1}":                          "containers.ulimits.nofiles: invalid ulimit type",
		"ulimits: {nofile: '2:1'}":                       "soft limit must be less",
		"ulimits: {nofile: {soft: 1}}":                   "is a mapping",
		"log: {options: {max-file: 3, max-size: 1m}}":    "",
		"log: {driver: awslogs}":                         "want ",
		"log: {driver: gelf}":                            "gelf-address",
		"log: {driver: none, options: {max-file: 1}}":    "accepts no options",
		"log: {options: {max-size: much}}":               "invalid log opt max-size",
	} {
		c, err := config.Parse([]byte("containers: {"+keys+"}"), "swarm.yaml")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
		if err != nil {
			continue
		}
		shown, _ := c.YAML()
		if again, err := config.Parse(shown, "shown"); err != nil || !reflect.DeepEqual(again.Containers, c.Containers) {
			t.Errorf("%s is shown as\n%s%v", keys, shown, err)
		}
	}
}
