package config

import (
	"path"
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

// TrustRule says which images of some repositories the node runs.
type TrustRule struct {
	Match        string     `yaml:"match"`
	Keys         []Material `yaml:"keys,omitempty"`
	Digests      []string   `yaml:"digests,omitempty"`
	FromRegistry bool       `yaml:"from_registry,omitempty"`
	Allow        bool       `yaml:"allow,omitempty"`
	Deny         bool       `yaml:"deny,omitempty"`
}

// trust returns the field with the rules.
func (d *decoder) trust(rules *[]TrustRule) field {
	return field{"trust", func(n *yaml.Node, key string) {
		d.items(n, key, func(n *yaml.Node, key string) {
			r := d.trustRule(n, key)
			for i, before := range *rules {
				prefix, open := strings.CutSuffix(before.Match, "**")
				if r.Match != "" && (before.Match == r.Match || open && strings.HasPrefix(r.Match, prefix)) {
					d.add(n, key, "is never used: rule %d (%s) matches first; want the narrower rule before it", i, before.Match)
					break
				}
			}
			*rules = append(*rules, r)
		})
	}}
}

func (d *decoder) trustRule(n *yaml.Node, key string) (r TrustRule) {
	var keys []string
	problems := len(d.problems)
	d.mapping(
		n, key,
		d.str("match", "repositories without a tag, such as registry.example/team/**", &r.Match,
			regexp.MustCompile(`^([\w.*\[\]:-]+/)?[a-z0-9._*-]+(/[a-z0-9._*-]+)*$`).MatchString),
		d.strs("keys", "the PEM public key, its absolute path, or the name of its file in "+FilesDir, &keys, func(s string) bool {
			if Material(s).inline() {
				return strings.Contains(s, pemBegin+"PUBLIC KEY") && !strings.Contains(s, "PRIVATE KEY")
			}
			return absolute(s) || s != "" && !strings.Contains(s, "/")
		}),
		d.strs("digests", "sha256: and 64 digits", &r.Digests, regexp.MustCompile(`^sha256:[0-9a-f]{64}$`).MatchString),
		d.boolean("from_registry", &r.FromRegistry),
		d.boolean("allow", &r.Allow),
		d.boolean("deny", &r.Deny),
	)
	for _, k := range keys {
		if !Material(k).inline() && !path.IsAbs(k) {
			k = path.Join(FilesDir, k)
		}
		r.Keys = append(r.Keys, Material(k))
	}
	checks := len(r.Keys)+len(r.Digests) > 0 || r.FromRegistry
	switch {
	case len(d.problems) > problems:
	case r.Match == "":
		d.add(n, key, "match is missing")
	case !checks && !r.Allow && !r.Deny:
		d.add(n, key, "decides nothing; want keys, digests, from_registry, allow or deny")
	case r.Allow && r.Deny, checks && (r.Allow || r.Deny):
		d.add(n, key, "has allow or deny together with another decision; want one of them")
	}
	return r
}
