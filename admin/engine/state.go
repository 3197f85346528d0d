package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"skep/store"
	"skep/store/object"
)

// maxTries limits how often a change is planned again after a conflict with
// another client's change.
const maxTries = 20

// changeTimeout limits how long a change waits for the managers to agree.
const changeTimeout = 20 * time.Second

// readTimeout limits how long a read waits for a leader. After it the reply comes
// from this node's own copy of the state.
const readTimeout = 3 * time.Second

// state returns the swarm's state, with every change that was acknowledged. If
// there is no leader, requests that only read get this node's copy, which may be
// old; the header of the reply says so.
func (a *API) state(ctx context.Context) (*store.Snapshot, error) {
	reply, reads := ctx.Value(readKey{}).(http.ResponseWriter)
	if !reads {
		s, err := a.Swarm.Store(ctx)
		if err != nil {
			return nil, err
		}
		return s.Snapshot(), nil
	}
	rctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	s, err := a.Swarm.Store(rctx)
	if err == nil {
		return s.Snapshot(), nil
	}
	old, none := a.Swarm.Replica()
	if none != nil {
		return nil, err
	}
	a.Logger.WarnContext(ctx, "reply from a state that may be old: no leader", "err", err)
	reply.Header().Set(staleHeader, `110 - "this manager knows of no leader: what it tells may be old"`)
	return old, nil
}

// staleHeader marks a reply that may be old (RFC 7234, 5.5.1).
const staleHeader = "Warning"

// readKey is the key of the reply in the context of a request that only reads.
type readKey struct{}

// noLeader is the text for replies that may be old, in fields that hold a text.
const noLeader = "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online."

// stale reports whether the reply to ctx's request comes from a state that may be old.
func stale(ctx context.Context) bool {
	reply, ok := ctx.Value(readKey{}).(http.ResponseWriter)
	return ok && reply.Header().Get(staleHeader) != ""
}

// change plans a transaction on the current state and proposes it. If another
// change came first, it plans again on the new state. plan itself must refuse an
// update whose client named an older version. A change that needs a higher format
// level raises it, or is refused.
func (a *API) change(ctx context.Context, plan func(s *store.Snapshot, tx *store.Tx) error) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	p, err := a.Swarm.Store(ctx)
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
	return fmt.Errorf("other changes to the same object came first, %d times: %w", maxTries, err)
}

// clone returns a copy of an object that may be changed.
func clone[T object.Object](o T) T { return o.Clone().(T) }

// listOf returns f's result for each object that keep selects. It is never nil, so
// that an empty list is [] in JSON.
func listOf[T object.Object, S any](all iter.Seq[T], keep func(T) bool, f func(T) S) []S {
	list := []S{}
	for o := range all {
		if keep(o) {
			list = append(list, f(o))
		}
	}
	return list
}

// labels returns m, or an empty map that is {} in JSON.
func labels(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
