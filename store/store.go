// Package store holds the replicated objects in memory: typed tables that are
// copied on write, compare-and-set transactions, and a log of the changed keys.
//
// A [Snapshot] is the state of all tables at one moment. Taking and keeping one
// costs nothing. Its objects are shared and must not be changed: change a Clone
// and propose it in a [Tx]. A transaction names the version of each object that it
// changes. It is applied as a whole or refused with [ErrSequence].
//
// A loop works with [Store.Since]: it gets a snapshot, the keys that changed since
// its last one, and a channel that closes at the next change. So a loop sees
// states and not events. If it falls far behind, it has to look at everything.
//
// The store does not replicate and does not write to the disk. Package
// store/replica calls Apply with the committed commands.
package store

import (
	"context"
	"iter"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"skep/store/object"
)

// Proposer gives access to the replicated state.
type Proposer interface {
	Snapshot() *Snapshot
	Since(after uint64) Changes
	// Propose makes the transaction's changes. If it returns no error, they are
	// durable and in Snapshot, as version index. After an error nothing was
	// changed, unless the error says that the outcome is unknown (store/replica).
	Propose(ctx context.Context, tx *Tx) (index uint64, err error)
}

// Changes are the changes since an index.
type Changes struct {
	Snapshot *Snapshot
	// Keys are the objects that were changed, created or deleted, each once.
	Keys []Key
	// All is set if everything may have changed. Keys is then empty.
	All bool
	// Changed closes at the first change after Snapshot.Index.
	Changed <-chan struct{}
}

// Tasks returns each task that differs from an earlier snapshot, as it was and as it is.
// Either may be nil. The snapshot must not be older than the changes.
func (c Changes) Tasks(before *Snapshot) iter.Seq2[*object.Task, *object.Task] {
	return func(yield func(was, is *object.Task) bool) {
		for _, k := range c.Keys {
			if k.Kind != object.KindTask {
				continue
			}
			was, _ := before.Tasks.Get(k.ID)
			if is, _ := c.Snapshot.Tasks.Get(k.ID); was != is && !yield(was, is) {
				return
			}
		}
	}
}

// maxLog limits the changes in the log. Then the older half is dropped. The log of a large
// store is longer, or a loop would fall behind again while it looks at everything.
const maxLog = 1 << 15

// Store is the state and the log of its changes. Apply and Restore must be called
// from one goroutine; all other methods may be called from any.
type Store struct {
	now atomic.Pointer[Snapshot]

	mu      sync.Mutex
	log     []logged      // ordered by index; guarded by mu, like the fields below
	base    uint64        // changes up to this index are no longer in log
	changed chan struct{} // nil until it is requested after a change
}

// logged is a change in the log.
type logged struct {
	index uint64
	key   Key
	// before is the object's version before; 0 if it was created.
	before  uint64
	deleted bool
}

// New returns an empty store.
func New() *Store { return Fork(empty()) }

// Fork returns a store that begins with a snapshot of another. Neither sees the other's changes.
func Fork(from *Snapshot) *Store {
	s := &Store{base: from.Index}
	s.now.Store(from)
	return s
}

// Snapshot returns the current state.
func (s *Store) Snapshot() *Snapshot { return s.now.Load() }

// Since returns the current state and what changed after an index: that of the
// last snapshot that the caller has seen, or 0.
func (s *Store) Since(after uint64) Changes {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := Changes{Snapshot: s.now.Load(), Changed: s.changedLocked()}
	if after < s.base || after == 0 {
		c.All = true
		return c
	}
	changed := s.after(after)
	c.Keys = slices.Grow(c.Keys, len(changed))
	deleted := map[Key]bool{} // these may be created again
	for _, e := range changed {
		if e.before <= after && !deleted[e.key] {
			c.Keys = append(c.Keys, e.key)
		}
		if e.deleted {
			deleted[e.key] = true
		}
	}
	return c
}

// Changed returns a channel that closes at the next change.
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changedLocked()
}

func (s *Store) changedLocked() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// publish makes next the current state.
func (s *Store) publish(next *Snapshot, changes []logged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, changes...)
	if n, most := len(s.log), max(maxLog, next.Tasks.Len()/4+8*next.Nodes.Len()); n > most {
		s.base = s.log[n-most/2].index
		s.log = append([]logged(nil), s.after(s.base)...)
	}
	s.now.Store(next)
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// after returns the part of the log after an index. The caller holds mu.
func (s *Store) after(index uint64) []logged {
	i := sort.Search(len(s.log), func(i int) bool { return s.log[i].index > index })
	return s.log[i:]
}
