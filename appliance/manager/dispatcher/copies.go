package dispatcher

import (
	"time"

	"skep/store/object"
)

// copyTime is how long a copy is remembered after its last attempt. An agent tries every 8 s.
const copyTime = 30 * time.Second

// copied is a second machine with a node's identity.
type copied struct {
	address, original string
	first, last       time.Time // of its attempts to register
	// certain: the original was heard after the first attempt. Until then the node may
	// only have restarted at a new address.
	certain bool
}

// refuseCopy reports whether a session comes from a copy of its node, and the address of the
// original. The caller holds mu.
func (t *term) refuseCopy(s *session, now time.Time) (original string, refused bool) {
	c := t.copies[s.node]
	known := c != nil && c.address == s.address
	if (!known || !c.certain) && !t.isOtherMachine(s, now) {
		if known {
			delete(t.copies, s.node)
		}
		return "", false
	}
	if !known && (c == nil || !c.certain) {
		c = &copied{address: s.address, original: t.sessions[s.node].address, first: now}
		t.copies[s.node] = c
	}
	if c.address == s.address {
		c.last = now
	}
	return c.original, true
}

// followCopies stores which copies have become certain, and which are gone. The caller holds mu.
func (t *term) followCopies(now time.Time) {
	for node, c := range t.copies {
		s, own := t.sessions[node], t.clocks[node]
		switch {
		case now.Sub(c.last) > copyTime:
			delete(t.copies, node)
			t.reportLocked(report{node: node, copyAt: new("")})
		case !c.certain && s != nil && own != nil && s.address != c.address && own.heard.After(c.first):
			c.certain = true
			t.cfg.Logger.Warn("refused a second machine with the same node identity", "node", node, "original", s.address, "copy", c.address)
			t.reportLocked(report{node: node, copyAt: new(c.address)})
		}
	}
}

// recallCopy goes on refusing a copy that an earlier leader found. The caller holds mu.
func (t *term) recallCopy(n *object.Node, now time.Time) {
	if at := object.RefusedCopy(n.Status); at != "" {
		t.copies[n.ID] = &copied{address: at, original: n.Status.Addr, last: now, certain: true}
	}
}
