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
	Match        string
	Keys         []Material
	Digests      []string
	FromRegistry bool
	Allow        bool
	Deny         bool
}

func (d *decoder) trust(rules *[]TrustRule) value {
	first := map[string]int{} // the rules so far, by their patterns
	return list(d, rules, TrustRule{}, func(r *TrustRule) value {
		return d.trustRule(r).then(func(n *yaml.Node, key string) {
			if i, ok := shadowedBy(first, r.Match); ok {
				d.add(n, key, "is never used: rule %d (%s) matches first; put the narrower rule first", i, (*rules)[i].Match)
			} else {
				first[r.Match] = len(*rules)
			}
		})
	})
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

func (d *decoder) trustRule(r *TrustRule) value {
	isPattern := func(s string) bool { return validMatch().MatchString(s) }
	isDigest := func(s string) bool { return validDigest().MatchString(s) }
	keys := d.mapping([]field{
		{
			name: "match", form: "pattern",
			help:  "The repositories that the rule applies to. `*` matches any text without a slash, and `**` matches any text.",
			value: d.str("repositories without a tag, such as registry.example/team/**", &r.Match, isPattern),
		},
		{
			name: "keys", form: "[key or path]", byDefault: "none",
			help:  "Cosign public keys. A plain file name refers to a file in `/etc/skep`.",
			value: readBy(&r.Keys, d.publicKeys),
		},
		{
			name: "digests", form: "[digest]", byDefault: "none",
			help:  "Digests or IDs of images that need no signature.",
			value: d.strs("sha256: and 64 digits", &r.Digests, isDigest),
		},
		{
			name:  "from_registry",
			help:  "Accept the images that the registry has in that repository.",
			value: d.boolean(&r.FromRegistry),
		},
		{
			name:  "allow",
			help:  "Accept the image without checking it.",
			value: d.boolean(&r.Allow),
		},
		{
			name:  "deny",
			help:  "Refuse the image.",
			value: d.boolean(&r.Deny),
		},
	})
	return d.ifValid(keys, func(n *yaml.Node, key string) {
		checks := len(r.Keys)+len(r.Digests) > 0 || r.FromRegistry
		switch {
		case r.Match == "":
			d.add(n, key, "match is missing")
		case !checks && !r.Allow && !r.Deny:
			d.add(n, key, "has no effect; set keys, digests, from_registry, allow or deny")
		case r.Allow && r.Deny, checks && (r.Allow || r.Deny):
			d.add(n, key, "allow and deny cannot be combined with each other, or with keys, digests or from_registry")
		}
	})
}

func (d *decoder) publicKeys(n *yaml.Node, key string) (all []Material) {
	isKey := func(s string) bool {
		if Material(s).inline() {
			return strings.Contains(s, pemBegin+"PUBLIC KEY") && !strings.Contains(s, "PRIVATE KEY")
		}
		return absolute(s) || s != "" && !strings.Contains(s, "/")
	}
	var keys []string
	d.strs("the PEM public key, its absolute path, or the name of its file in "+FilesDir, &keys, isKey).read(n, key)
	for _, k := range keys {
		if !Material(k).inline() && !path.IsAbs(k) {
			k = path.Join(FilesDir, k)
		}
		all = append(all, Material(k))
	}
	return all
}
