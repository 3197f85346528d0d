// SPDX-License-Identifier: Apache-2.0

package ipam

import (
	"math"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Book tracks which addresses of a network are in use, and allocates others. It
// accepts any address: the caller passes the ranges to allocate from.
type Book struct {
	// held counts the owners of each address. There is more than one only if another
	// allocator has assigned an address twice.
	held map[netip.Addr]int
	// resting has the released addresses and the ends of their quarantine.
	resting map[netip.Addr]time.Time
	// queue has the addresses in the order of release. Some may not be in resting any
	// more.
	queue []rest
	// last has the addresses that were allocated last, of IPv4 and of IPv6.
	last [2]netip.Addr
}

type rest struct {
	address netip.Addr
	until   time.Time
}

// NewBook returns a book without addresses in use.
func NewBook() *Book {
	return &Book{held: map[netip.Addr]int{}, resting: map[netip.Addr]time.Time{}}
}

// Hold adds an owner to an address.
func (b *Book) Hold(a netip.Addr) {
	b.held[a]++
	delete(b.resting, a)
}

// Drop removes an owner from an address without a quarantine.
func (b *Book) Drop(a netip.Addr) {
	if b.held[a]--; b.held[a] <= 0 {
		delete(b.held, a)
	}
}

// Release removes an owner from an address. If it was the last one, the address is put
// in quarantine and Release returns true.
func (b *Book) Release(a netip.Addr, now time.Time) bool {
	b.Drop(a)
	if b.Held(a) {
		return false
	}
	for len(b.queue) > 0 && !now.Before(b.queue[0].until) {
		b.Rests(b.queue[0].address, now)
		b.queue = b.queue[1:]
	}
	b.Rest(a, now.Add(Quarantine))
	return true
}

// Rest keeps a free address in quarantine until the given time.
func (b *Book) Rest(a netip.Addr, until time.Time) {
	if !b.Held(a) && until.After(b.resting[a]) {
		b.resting[a] = until
		b.queue = append(b.queue, rest{a, until})
	}
}

// Inherit takes over the quarantine of an earlier book of the same network. Addresses
// that were in use there and are free here begin theirs now.
func (b *Book) Inherit(earlier *Book, now time.Time) {
	for a := range earlier.held {
		b.Rest(a, now.Add(Quarantine))
	}
	for a, until := range earlier.resting {
		if now.Before(until) {
			b.Rest(a, until)
		}
	}
	for i, a := range earlier.last {
		if a.IsValid() {
			b.last[i] = a
		}
	}
}

// Held reports whether an address is in use.
func (b *Book) Held(a netip.Addr) bool { return b.held[a] > 0 }

// Fewer reports whether the spans have fewer than n addresses beyond the number of those in use.
func (b *Book) Fewer(spans []Span, n int) bool {
	need := uint64(len(b.held) + n)
	for _, s := range spans {
		need -= min(need, s.Len())
	}
	return need > 0
}

// Resume makes the search for the next address of a's family start after a.
func (b *Book) Resume(a netip.Addr) { b.last[family(a)] = a }

// Rests reports whether an address is in quarantine.
func (b *Book) Rests(a netip.Addr, now time.Time) bool {
	until, ok := b.resting[a]
	if ok && !now.Before(until) {
		delete(b.resting, a)
		return false
	}
	return ok
}

// Take allocates the next free address of the spans, which must all be of one family.
// If all free addresses are in quarantine, it allocates the one whose quarantine ends
// first. It never allocates one that is barred.
func (b *Book) Take(spans []Span, barred map[netip.Addr]bool, now time.Time) (netip.Addr, error) {
	// One of this many addresses is neither in use nor in quarantine.
	left := uint64(len(b.held) + len(b.resting) + len(barred) + 1)
	total := uint64(0)
	for _, s := range spans {
		if n := s.Len(); n < math.MaxUint64-total {
			total += n
		} else {
			total = math.MaxUint64
		}
	}
	left = min(left, total)
	var oldest netip.Addr
	at, i := b.start(spans)
	for ; left > 0; left-- {
		if !b.Held(at) && !barred[at] {
			if !b.Rests(at, now) {
				return b.give(at), nil
			}
			if !oldest.IsValid() || b.resting[at].Before(b.resting[oldest]) {
				oldest = at
			}
		}
		at, i = after(spans, at, i)
	}
	if oldest.IsValid() {
		return b.give(oldest), nil
	}
	return netip.Addr{}, errkind.Errorf(errdefs.ErrResourceExhausted, "no address is free")
}

func (b *Book) give(a netip.Addr) netip.Addr {
	b.Hold(a)
	b.Resume(a)
	return a
}

// start returns where the search starts: after the last address, if that is in one of
// the spans.
func (b *Book) start(spans []Span) (netip.Addr, int) {
	if len(spans) == 0 {
		return netip.Addr{}, 0
	}
	last := b.last[family(spans[0].First)]
	for i, s := range spans {
		if s.Contains(last) {
			return after(spans, last, i)
		}
	}
	return spans[0].First, 0
}

// after returns the address after a, which is in the i-th span, and the index of its
// span.
func after(spans []Span, a netip.Addr, i int) (netip.Addr, int) {
	if a != spans[i].Last {
		return a.Next(), i
	}
	i = (i + 1) % len(spans)
	return spans[i].First, i
}

func family(a netip.Addr) int {
	if a.Is4() {
		return 0
	}
	return 1
}
