package config

import (
	"path"
	"regexp"
	"strings"
	"sync"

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
		first := map[string]int{} // the rules so far, by their patterns
		d.items(n, key, func(n *yaml.Node, key string) {
			r := d.trustRule(n, key)
			if i, ok := shadowedBy(first, r.Match); ok {
				d.add(n, key, "is never used: rule %d (%s) matches first; want the narrower rule before it", i, (*rules)[i].Match)
			} else {
				first[r.Match] = len(*rules)
			}
			*rules = append(*rules, r)
		})
	}}
}

// shadowedBy returns the first rule that has the same pattern, or a prefix of it and then **.
func shadowedBy(first map[string]int, match string) (rule int, ok bool) {
	if match == "" {
		return 0, false
	}
	rule, ok = first[match]
	open := make([]byte, 0, len(match)+2)
	for end := range min(len(match), maxRepository) + 1 {
		open = append(append(open[:0], match[:end]...), "**"...)
		if i, has := first[string(open)]; has && (!ok || i < rule) {
			rule, ok = i, true
		}
	}
	return rule, ok
}

// maxRepository is longer than the name of any repository.
const maxRepository = 512

// They are compiled at first use, and not for each rule.
var (
	validMatch = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([\w.*\[\]:-]+/)?[a-z0-9._*-]+(/[a-z0-9._*-]+)*$`)
	})
	validDigest = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^sha256:[0-9a-f]{64}$`) })
)

func (d *decoder) trustRule(n *yaml.Node, key string) (r TrustRule) {
	var keys []string
	problems := len(d.problems)
	d.mapping(
		n, key,
		d.str("match", "repositories without a tag, such as registry.example/team/**", &r.Match, validMatch().MatchString),
		d.strs("keys", "the PEM public key, its absolute path, or the name of its file in "+FilesDir, &keys, func(s string) bool {
			if Material(s).inline() {
				return strings.Contains(s, pemBegin+"PUBLIC KEY") && !strings.Contains(s, "PRIVATE KEY")
			}
			return absolute(s) || s != "" && !strings.Contains(s, "/")
		}),
		d.strs("digests", "sha256: and 64 digits", &r.Digests, validDigest().MatchString),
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
