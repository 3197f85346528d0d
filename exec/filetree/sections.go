package filetree

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/binary"
)

// A client sends only those parts of an uploaded directory or a build context that the swarm lacks. For that, the
// entries of a tar are cut into sections, at places that their names choose. An edit then changes one section, and
// rarely its neighbours.

// Cutter finds the ends of sections.
type Cutter struct {
	// Least is the size of the smallest section, in bytes of the tar. The average is twice that.
	Least int64
	size  int64
}

// Ends reports whether the next entry is the last of its section. The chance grows with the entry's size.
func (c *Cutter) Ends(h *tar.Header) bool {
	const header = 512
	if c.size += header + h.Size; c.size < c.Least {
		return false
	}
	sum := sha256.Sum256([]byte(h.Name))
	if int64(binary.BigEndian.Uint32(sum[:]))%c.Least >= header+h.Size {
		return false
	}
	c.size = 0
	return true
}
