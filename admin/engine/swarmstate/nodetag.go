package swarmstate

import (
	"crypto/sha256"
	"encoding/hex"
)

// NodeTag returns a hash of a node's ID as 12 hexadecimal digits, or "" for an empty ID. Node IDs are not
// hexadecimal, so the tag identifies a node where Docker's clients expect such digits: as the name of a network's
// peer, and at the end of an exec's ID.
func NodeTag(node string) string {
	if node == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(node))
	return hex.EncodeToString(sum[:6])
}
