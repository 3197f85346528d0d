package api

import (
	"crypto/sha256"
	"fmt"
	"regexp"
)

var partName = regexp.MustCompile(`_files-[0-9a-f]{16}$`)

// PartName returns the name of the secret in which a stack keeps a part of its files. A client takes a secret of that
// name for the part, so a manager accepts no other data for it.
func PartName(stack string, data []byte) string {
	const longestStack = 40 // the name of a secret has 64 characters
	return fmt.Sprintf("%.*s_files-%.8x", longestStack, stack, sha256.Sum256(append([]byte(stack+"\n"), data...)))
}

// IsPartName reports whether a name has that form.
func IsPartName(name string) bool { return partName.MatchString(name) }
