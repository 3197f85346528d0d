package object

import "github.com/moby/moby/api/types/swarm"

// KindAddress is the kind of [Address].
const KindAddress Kind = "address"

// Address is a floating address, which one node at a time has on its network card.
type Address struct {
	// ID is the IP address in its canonical form.
	ID string
	swarm.Meta
	// Constraints limit the nodes that may hold it. They are those of services.
	Constraints []string
	// Candidates are the nodes that have a card in its subnet, as they last reported.
	Candidates []string
	// Holder is the node that is to have it, and empty if none can. Epoch grows when that changes.
	Holder string
	Epoch  uint64
	// Since is when Holder last changed, in Unix nanoseconds.
	Since int64
}

// Kind implements [Object].
func (*Address) Kind() Kind { return KindAddress }

// Key implements [Object].
func (a *Address) Key() string { return a.ID }

// Metadata implements [Object].
func (a *Address) Metadata() *swarm.Meta { return &a.Meta }

// Clone implements [Object].
func (a *Address) Clone() Object { return deepCopy(a) }
