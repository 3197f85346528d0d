package config_test

import (
	"reflect"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestRebase_KeepsTheChangesOfBoth(t *testing.T) {
	const (
		disks = "disks: [{serial: A, mount: /srv}] # mine\n"
		join  = "join: {token_file: /etc/skep/token, managers: [\"10.0.0.1:2377\"]}"
	)
	for name, c := range map[string]struct{ present, before, after, want string }{
		"only the other file": {"hostname: a\n", "hostname: a\r\n", "hostname: b\n", "hostname: b\n"},
		"other keys":          {"hostname: a\n" + disks, "hostname: a\n", "hostname: a\nlog: {level: warn}\n", "hostname: a\nlog: {level: warn}\n" + disks},
		"one section":         {"swarm: {labels: {a: b}}", "swarm: {}", "swarm: {advertise: eth1}", "swarm: {labels: {a: b}, advertise: eth1}"},
		"the same key":        {"hostname: mine\n" + disks, "hostname: a\n", "hostname: b\n", "hostname: b\n" + disks},
		"an unchanged key":    {"hostname: mine\n", "hostname: a\n", "hostname: a\nmodules: [x]\n", "hostname: mine\nmodules: [x]\n"},
		"a removed key":       {"hostname: a\n" + disks, "hostname: a\n", "log: {}\n", disks},
		"init has no value":   {disks, "", "swarm:\n  init:\n", "swarm: {init: {}}\n" + disks},
		"only a comment":      {disks, "hostname: a\n", "hostname: a # b\n", disks},
		"a contradiction":     {"swarm: {init: {}}\n" + disks, "", "swarm: {" + join + "}\n", "swarm: {" + join + "}\n" + disks},
	} {
		text := config.Rebase([]byte(c.present), []byte(c.before), []byte(c.after))
		got, err := config.Parse(text, name)
		want, wrong := config.Parse([]byte(c.want), name)
		if err != nil || wrong != nil || !reflect.DeepEqual(got, want) || strings.Contains(c.want, "# mine") && !strings.Contains(string(text), "# mine") {
			t.Errorf("%s: got (%v, %v)\n%s", name, err, wrong, text)
		}
	}
}
