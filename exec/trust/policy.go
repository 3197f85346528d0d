// Package trust decides whether a node may run an image, by the rules of its node file.
//
// The name of an image only selects the rule: anybody who can tag an image chooses its name.
// The rule then asks for evidence about the content: a signature of its digest, the digest
// itself, or the registry's confirmation. An image that no rule matches is refused.
//
// Signatures have the formats of cosign. Only keys count, no certificates and no
// transparency log. The package does no I/O: exec/images finds and keeps the evidence.
package trust

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
)

// Rule says which images of some repositories may run. Of Keys, Digests and FromRegistry one
// has to be satisfied.
type Rule struct {
	// Match is a pattern of repositories. * is any text without a slash, ** any text.
	Match   string
	Keys    []Key
	Digests []digest.Digest
	// FromRegistry accepts an image that the registry has in the repository of its name.
	FromRegistry bool
	// Allow accepts every image, Deny none.
	Allow, Deny bool
}

// Policy is a list of rules, of which the first that matches decides. An empty policy
// accepts every image.
type Policy []Rule

// Evidence is what a node has found out about an image.
type Evidence struct {
	// Signatures have not been verified.
	Signatures []Signature `json:",omitempty"`
	// Repositories are those in which this node has seen the image in the registry.
	Repositories []string `json:",omitempty"`
}

// Image is the subject of a decision.
type Image struct {
	// Repository is canonical (docker.io/library/nginx), or empty if the image has no name.
	Repository string
	// Digests each determine the whole content: those of index, manifest and config.
	Digests []digest.Digest
	Evidence
}

// Decision is the result of a check.
type Decision struct {
	Trusted bool
	// Rule names the place in the node file.
	Rule   string
	Reason string
}

// Check decides whether an image may run.
func (p Policy) Check(img Image) Decision {
	i := p.index(img.Repository)
	switch {
	case len(p) == 0:
		return Decision{Trusted: true, Rule: "images.trust", Reason: "the node has no rules"}
	case i < 0 && img.Repository == "":
		return Decision{Rule: "images.trust", Reason: "no rule matches an image without a name"}
	case i < 0:
		return Decision{Rule: "images.trust", Reason: "no rule matches " + img.Repository}
	}
	d := Decision{Rule: fmt.Sprintf("images.trust[%d] (%s)", i, p[i].Match)}
	d.Reason, d.Trusted = p[i].check(img)
	return d
}

// Rule returns the rule that applies to a repository.
func (p Policy) Rule(repository string) Rule {
	if i := p.index(repository); i >= 0 {
		return p[i]
	}
	return Rule{Allow: len(p) == 0, Deny: len(p) > 0}
}

func (p Policy) index(repository string) int {
	return slices.IndexFunc(p, func(r Rule) bool { return matches(r.Match, repository) })
}

// matches ignores case: host names do, and the rest of a repository is in lower case.
func matches(pattern, repository string) bool {
	pattern, repository = strings.ToLower(canonical(pattern)), strings.ToLower(repository)
	literal, _, open := strings.Cut(pattern, "*")
	rest, ok := strings.CutPrefix(repository, literal)
	if !ok || !open {
		return ok && rest == ""
	}
	// ends[i] says that the pattern so far matches rest[:i].
	ends := make([]bool, len(rest)+1)
	ends[0] = true
	for p := len(literal); p < len(pattern); p++ {
		if pattern[p] == '*' {
			slashes := pattern[p+1:] != "" && pattern[p+1] == '*'
			for i := range len(rest) {
				ends[i+1] = ends[i+1] || ends[i] && (slashes || rest[i] != '/')
			}
			continue
		}
		for i := len(rest); i > 0; i-- {
			ends[i] = ends[i-1] && rest[i-1] == pattern[p]
		}
		ends[0] = false
	}
	return ends[len(rest)]
}

// canonical completes a pattern as Docker completes a name.
func canonical(pattern string) string {
	host, path, ok := strings.Cut(pattern, "/")
	switch {
	case host == "docker.io" || host == "index.docker.io":
	case strings.Contains(host, "**"), ok && (host == "localhost" || strings.ContainsAny(host, ".:*")):
		return pattern
	default:
		path = pattern
	}
	if !strings.Contains(path, "/") && !strings.Contains(path, "**") {
		path = "library/" + path
	}
	return "docker.io/" + path
}

func (r Rule) check(img Image) (reason string, ok bool) {
	switch {
	case r.Deny:
		return "the rule denies it", false
	case r.Allow:
		return "the rule allows it without a check", true
	case slices.ContainsFunc(img.Digests, func(d digest.Digest) bool { return slices.Contains(r.Digests, d) }):
		return "the rule lists its digest", true
	case r.FromRegistry && slices.Contains(img.Repositories, img.Repository):
		return "the registry has it in " + img.Repository, true
	}
	var missing []string
	if len(r.Keys) > 0 {
		if reason, ok = r.checkSignatures(img); ok {
			return reason, true
		}
		missing = append(missing, reason)
	}
	if len(r.Digests) > 0 {
		missing = append(missing, "the rule does not list its digest")
	}
	if r.FromRegistry {
		missing = append(missing, "the registry has not confirmed it")
	}
	return strings.Join(missing, ", and "), false
}

func (r Rule) checkSignatures(img Image) (reason string, ok bool) {
	own := slices.DeleteFunc(slices.Clone(img.Signatures), func(s Signature) bool { return !s.Covers(img.Digests) })
	if len(own) == 0 {
		return "it has no signature", false
	}
	var names []string
	for _, k := range r.Keys {
		if slices.ContainsFunc(own, k.signed) {
			return "it is signed with " + k.Name, true
		}
		names = append(names, k.Name)
	}
	return "it is signed, but not with " + strings.Join(names, " or "), false
}

// maxSignatures is how many signatures of an image are kept.
const maxSignatures = 16

// Merge returns the evidence of img with more added. It drops signatures of other images.
// Signatures by keys of the policy come first, so that others cannot displace them.
func (p Policy) Merge(img Image, more Evidence) Evidence {
	var known, others []Signature
	keys := p.keys()
	for _, s := range slices.Concat(img.Signatures, more.Signatures) {
		switch {
		case !s.Covers(img.Digests), slices.ContainsFunc(known, s.equal), slices.ContainsFunc(others, s.equal):
		case slices.ContainsFunc(keys, func(k Key) bool { return k.signed(s) }):
			known = append(known, s)
		case len(others) < maxSignatures:
			others = append(others, s)
		}
	}
	all := slices.Concat(known, others)
	return Evidence{
		Signatures:   all[:min(len(all), maxSignatures)],
		Repositories: slices.Compact(slices.Sorted(slices.Values(slices.Concat(img.Repositories, more.Repositories)))),
	}
}

// keys returns the keys of all rules, each once: many rules have the same.
func (p Policy) keys() (all []Key) {
	seen := map[string]bool{}
	for _, r := range p {
		for _, k := range r.Keys {
			if !seen[k.encoded] {
				seen[k.encoded] = true
				all = append(all, k)
			}
		}
	}
	return all
}
