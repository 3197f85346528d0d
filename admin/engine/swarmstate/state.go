package swarmstate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

// Membership is what a node knows of its swarm without asking another node.
type Membership interface {
	// Info returns what every node has of its swarm. [State.Info] adds the cluster and
	// the number of nodes.
	Info(ctx context.Context) swarm.Info
	// Replica returns this manager's own copy of the state, which may be old.
	Replica() (*store.Snapshot, error)
}

// Source is a membership that also reaches the replicated state.
type Source interface {
	Membership
	// Store returns the replicated state. Its snapshot has every change that was
	// acknowledged before the call. If this node is not a manager, the error is of
	// the kind unavailable, with Docker's text.
	Store(ctx context.Context) (store.Proposer, error)
}

// State gives requests access to the swarm's state.
type State struct {
	Swarm  Source
	Logger *slog.Logger
}

// maxTries limits how often a change is planned again after a conflict with
// another client's change.
const maxTries = 20

// changeTimeout limits how long a change waits for the managers to agree.
const changeTimeout = 20 * time.Second

// ReadTimeout limits how long a read waits for a leader. After it the reply comes
// from this node's own copy of the state.
const ReadTimeout = 3 * time.Second

// Read returns the swarm's state, with every change that was acknowledged. If
// there is no leader, requests that only read get this node's copy, which may be
// old; the header of the reply says so.
func (st *State) Read(ctx context.Context) (*store.Snapshot, error) {
	reply, reads := httpapi.ReadOnlyReply(ctx)
	if !reads {
		s, err := st.Swarm.Store(ctx)
		if err != nil {
			return nil, err
		}
		return s.Snapshot(), nil
	}
	rctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	s, err := st.Swarm.Store(rctx)
	if err == nil {
		return s.Snapshot(), nil
	}
	old, replicaErr := st.Swarm.Replica()
	if replicaErr != nil {
		return nil, err
	}
	st.Logger.WarnContext(ctx, "no leader: responding from local state, which may be out of date", "err", err)
	reply.Header().Set(staleHeader, `110 - "this manager cannot reach a leader: the response may be out of date"`)
	return old, nil
}

// staleHeader marks a reply that may be old (RFC 7234, 5.5.1).
const staleHeader = "Warning"

// NoLeader is the text for replies that may be old, in fields that hold a text.
const NoLeader = "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online."

// Stale reports whether the reply to ctx's request comes from a state that may be old.
func Stale(ctx context.Context) bool {
	reply, ok := httpapi.ReadOnlyReply(ctx)
	return ok && reply.Header().Get(staleHeader) != ""
}

// Await returns the first state for which done reports true. If there is none within the timeout, or ctx ends, it
// returns the last state that it has seen.
func (st *State) Await(ctx context.Context, timeout time.Duration, done func(*store.Snapshot) bool) (*store.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	p, err := st.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	for {
		ch := p.Since(0)
		if done(ch.Snapshot) {
			return ch.Snapshot, nil
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return ch.Snapshot, nil
		}
	}
}

// Change plans a transaction on the current state and proposes it. If another
// change came first, it plans again on the new state. plan itself must refuse an
// update whose client named an older version. A change that needs a higher format
// level raises it, or is refused.
func (st *State) Change(ctx context.Context, plan func(s *store.Snapshot, tx *store.Tx) error) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	p, err := st.Swarm.Store(ctx)
	if err != nil {
		return err
	}
	for range maxTries {
		s := p.Snapshot()
		tx := store.Begin(s)
		if err = plan(s, tx); err != nil {
			return err
		}
		if tx.Empty() {
			return nil
		}
		if err = tx.Require(tx.Needs()); err != nil {
			return err
		}
		if _, err = p.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
	return fmt.Errorf("gave up after %d conflicts with concurrent changes to the same object: %w", maxTries, err)
}

// Clone returns a copy of an object that may be changed.
func Clone[T object.Object](o T) T { return o.Clone().(T) }

// ListOf returns f's result for each object that keep selects. It is never nil, so
// that an empty list is [] in JSON.
func ListOf[T object.Object, S any](all iter.Seq[T], keep func(T) bool, f func(T) S) []S {
	list := []S{}
	for o := range all {
		if keep(o) {
			list = append(list, f(o))
		}
	}
	return list
}

// AwaitsUnlockKey reports whether autolock is on, and has no effect until somebody fetches the key. c may be nil.
func AwaitsUnlockKey(c *object.Cluster) bool {
	return c != nil && c.Spec.EncryptionConfig.AutoLockManagers && len(c.UnlockKey) == 0
}
