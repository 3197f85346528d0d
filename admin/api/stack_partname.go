package api

import (
	"crypto/sha256"
	"fmt"
	"regexp"
)

var partName = regexp.MustCompile(`_files-[0-9a-f]{16}$`)

// PartName returns the name of the secret that holds one part of a stack's files.
//
// A deploy uploads the project's files that services mount as secrets, split into parts. Each is named after a hash
// of its data, so a client can skip the parts that the swarm already has. The client trusts that name, so a manager
// refuses a secret with such a name and other data.
func PartName(stack string, data []byte) string {
	const longestStack = 40 // the name of a secret has at most 64 characters
	return fmt.Sprintf("%.*s_files-%.8x", longestStack, stack, sha256.Sum256(append([]byte(stack+"\n"), data...)))
}

// IsPartName reports whether a name has the form of a [PartName].
func IsPartName(name string) bool { return partName.MatchString(name) }
