package taskerr

import "strings"

// Untrusted reports whether the text of an error is a node's refusal of an image by its trust
// rules. Only the text arrives from other nodes, and all versions have the same.
func Untrusted(text string) bool { return strings.Contains(text, "untrusted image ") }

// UntrustedName reports whether such a refusal holds for every image of the repository.
func UntrustedName(text string) bool {
	return Untrusted(text) && (strings.Contains(text, "the rule denies it") || strings.Contains(text, "no rule matches"))
}
