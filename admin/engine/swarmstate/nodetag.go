package swarmstate

import (
	"crypto/sha256"
	"encoding/hex"
)

// NodeTag returns 12 hexadecimal digits that stand for a node where Docker's API has such digits: as
// the name of a network's peer, and at the end of an exec's ID. It is empty if node is.
func NodeTag(node string) string {
	if node == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(node))
	return hex.EncodeToString(sum[:6])
}
