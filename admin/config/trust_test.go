package config_test

import (
	"slices"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestTrust_RefusesRulesThatWouldNotWork(t *testing.T) {
	for rules, want := range map[string]string{
		`{match: "nginx:1", deny: true}`:              "without a tag",
		`{match: "https://r.example/**", deny: true}`: "without a tag",
		`{deny: true}`:                                            "match is missing",
		`{match: a, keys: []}`:                                    "has no effect",
		`{match: a, keys: [k.pub], allow: true}`:                  "allow and deny cannot be combined",
		`{match: a, keys: [../k.pub]}`:                            "absolute path",
		`{match: a, digests: [abc]}`:                              "64 digits",
		`{match: "**", allow: true}, {match: "a/**", deny: true}`: "images.trust[1]: is never used",
	} {
		if _, err := config.Parse([]byte("images: {trust: ["+rules+"]}"), "f"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", rules, err, want)
		}
	}
}

func TestTrust_KeysAreFilesOfTheNode(t *testing.T) {
	c, err := config.Parse([]byte(`images: {trust: [{match: "r.example:5000/team/**", keys: [cosign.pub, /k.pub]}]}`), "f")
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Files(); !slices.Equal(got, []string{"/etc/skep/cosign.pub", "/k.pub"}) {
		t.Errorf("files %q", got)
	}
}
