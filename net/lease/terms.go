package lease

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"
	"time"
)

// A lease lets a volume's home node run its tasks for as long as the leader or the standby keeps promising not to take
// over. A term is one period of a lease, and is identified by a random key. [Terms] go from the leader to a node, and
// [State] is the node's report back.

// Terms configure a node for one term of a volume's lease. They are sent between nodes, and stored in a file that the
// next version of Skep reads, so the names of the fields must not change.
type Terms struct {
	// Key signs the messages of the term. It gives no other right.
	Key []byte
	// Ask has the addresses that the home asks for promises: the standby's and the managers'. It is empty on
	// the standby.
	Ask []netip.Addr `json:",omitzero"`
}

// TermOf returns the name of the term that has a key. The name is a hash, so it can be reported without revealing the
// key.
func TermOf(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:8])
}

// State is what a node knows of a lease.
type State struct {
	// Volume is the ID of the volume, Term the name of the present term, and Ask as in [Terms].
	Volume, Term string
	Ask          []netip.Addr `json:",omitzero"`

	// These are set only on the home. Begun is set from the first valid promise. Enforced is set once all containers are
	// known to be killed when the lease ends. Lapsed is set once the deadline has passed, which is final for the term.
	Begun, Enforced, Lapsed bool `json:",omitzero"`

	// Notice is what this node says of itself. On the standby only Shutdown can be set.
	Notice Notice `json:",omitzero"`

	// Hearing is set only on the standby.
	Hearing Hearing `json:",omitzero"`
}

// Has reports whether the node has been given these terms.
func (s State) Has(t Terms) bool { return s.Term == TermOf(t.Key) && slices.Equal(s.Ask, t.Ask) }

// Hearing says when a standby or a leader last heard a question from the home, and so made a promise.
type Hearing struct {
	// Heard is when the home asked, by its own clock, in Unix nanoseconds. It is 0 if the home never has.
	Heard int64
	// Silence is the time since the last promise, by the clock of the node that made it.
	Silence time.Duration
	// Notice is what the home has said of itself.
	Notice Notice `json:",omitzero"`
}
