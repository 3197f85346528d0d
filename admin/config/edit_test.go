package config_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/admin/config"
)

func TestPatch_KeepsCommentsAndOtherSections(t *testing.T) {
	const file = "# mine\nhostname:   a   # spaced\n\n# of the swarm\nswarm:\n  # where\n  advertise: eth0 # the card\n  labels: {disk: hdd}\n  #init: {}\n\n#log:\n#  level: debug\npool: {exclude: true}"
	for name, tt := range map[string]struct{ file, patch, want string }{
		"nested":  {file, "swarm: {labels: {disk: ssd, rack: a}, advertise: eth1}", strings.NewReplacer("eth0", "eth1", "disk: hdd", "disk: ssd, rack: a").Replace(file) + "\n"},
		"new":     {file, "# why\nlog: {level: debug, format: }", file + "\n# why\nlog: {level: debug}\n"},
		"removed": {file, "pool:\nhostname: null", strings.NewReplacer("pool: {exclude: true}", "", "hostname:   a   # spaced\n", "").Replace(file)},
		"a list":  {"modules: [a, b] # mine\n", "modules: [c]", "modules: [c] # mine\n"},
		"flow":    {"{hostname: a}", "log: {level: warn}", "{hostname: a, log: {level: warn}}\n"},
		"null":    {"swarm: {init: }\n", "swarm: {advertise: eth0}", "swarm: {init: null, advertise: eth0}\n"},
		"empty":   {"# nothing\r\n", "\ufeffhostname: b\r\n", "# nothing\nhostname: b\n"},
		"fenced":  {"```yaml\nhostname: a\n```\n", "hostname: b", "```yaml\nhostname: b\n```\n"},
	} {
		got, err := config.Patch([]byte(tt.file), []byte(tt.patch))
		if diff := cmp.Diff(tt.want, string(got)); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
	for patch, want := range map[string]string{"- a": "the patch:1:1: is a list", "a: &x 1": "anchors", "a:\n\tb: 1": "the patch:2:1"} {
		if _, err := config.Patch([]byte(file), []byte(patch)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", patch, err, want)
		}
	}
}

func TestHide_LeavesAFileThatRevealRestores(t *testing.T) {
	const file = `# old: SWMTKN-1-former
swarm: {join: {token: SWMTKN-1-secret-secret, managers: ["m:2377"]}}
proxy: "http://bob:secret@word@proxy.example:3128"
admin:
  tls:
    key: "-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----"
    cert: |
      -----BEGIN CERTIFICATE-----
      public
      -----END CERTIFICATE-----
      -----BEGIN EC PRIVATE KEY-----
      secret
      -----END EC PRIVATE KEY-----
`
	hidden := config.Hide([]byte(file))
	if text := string(hidden); strings.Contains(text, "secret") || strings.Contains(text, "former") || strings.Contains(text, "word") || !strings.Contains(text, "public") {
		t.Errorf("hidden:\n%s", hidden)
	}
	if _, err := config.Parse(hidden, "f"); err != nil || !config.HasHidden(hidden) || config.HasHidden([]byte(file)) {
		t.Errorf("%v\n%s", err, hidden)
	}
	deeper := strings.NewReplacer("      ", "        ")
	got, err := config.Reveal([]byte(deeper.Replace(string(hidden))), "f", []byte("hostname: a"), []byte(file))
	if diff := cmp.Diff(deeper.Replace(file), string(got)); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	if _, err := config.Reveal(hidden, "f", []byte(strings.Replace(file, "1-secret", "1-other", 1))); err == nil || !strings.HasPrefix(err.Error(), "f:2:23: is a placeholder for a secret") {
		t.Errorf("another node's token: %v", err)
	}
}

func TestParse_RefusesWhatTheMachineCannotDo(t *testing.T) {
	for text, want := range map[string]string{
		"sysctls: {vm: {swappiness: 1}}":                                   "want the full name of a kernel parameter",
		"sysctls: {../../x.y: 1}":                                          "want the full name of a kernel parameter",
		"sysctls: {net.ipv4.ip_forward: true}":                             "is a boolean; want a number",
		"modules: [../x]":                                                  "want the name of a kernel module",
		"proxy: bob:secret@proxy:3128":                                     "f:1:8: proxy: is not a valid proxy URL; want",
		"proxy: {except: [a]}":                                             "url is missing",
		"disks: [{serial: 1, label: b, mount: /srv}]":                      "want exactly one of serial, label and path",
		"disks: [{serial: 1}]":                                             "mount is missing",
		"disks: [{serial: 1, mount: /var/lib}]":                            "want /var/lib/skep/volumes, or a directory in /srv",
		"disks: [{serial: 1, mount: /srv/../etc}]":                         "want /var/lib/skep/volumes",
		"disks: [{serial: 1, mount: /srv/a}, {label: b, mount: /var/srv}]": "would hide the earlier disk on /srv/a",
		"unlock: tpm":                                                      "requires 'encryption: tpm'",
		"install: {}":                                                      "disk is missing",
	} {
		if _, err := config.Parse([]byte(text), "f"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
