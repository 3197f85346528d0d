package simtest_test

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/replica"
)

// A bubble has one clock, which cannot be set. To the loops, a clock that goes back is the same
// as stored times that go forward, so a jump moves those.

// jump sets the managers' clocks back or forward.
func (s *swarmed) jump() {
	by := []time.Duration{time.Minute, time.Hour, 400 * 24 * time.Hour}[s.rng.IntN(3)]
	if s.rng.IntN(3) == 0 {
		by = -by
	}
	s.trace.Log("the clocks are set back by %v", by)
	s.ahead.Store(int64(by))
	shift := func(times ...*int64) {
		for _, t := range times {
			if *t != 0 {
				*t += int64(by)
			}
		}
	}
	s.write(func(tx *store.Tx) {
		for t := range tx.Base().Tasks.All() {
			t = t.Clone().(*object.Task)
			shift(&t.AppliedAt, &t.RunningSince, &t.NotBefore)
			t.Status.Timestamp = t.Status.Timestamp.Add(by)
			tx.Update(t)
		}
		for n := range tx.Base().Nodes.All() {
			n = n.Clone().(*object.Node)
			shift(&n.StateSince)
			tx.Update(n)
		}
		for o := range tx.Base().Services.All() {
			if o = o.Clone().(*object.Service); replace.UpdateActive(o.UpdateStatus) && o.UpdateStatus.StartedAt != nil {
				o.UpdateStatus.StartedAt = new(o.UpdateStatus.StartedAt.Add(by))
				tx.Update(o)
			}
		}
	})
}

// misdated is a leader that dates its changes by a wrong clock. A time of creation cannot be moved
// afterwards.
type misdated struct {
	*replica.Member
	s *swarmed
}

func (m misdated) Propose(ctx context.Context, tx *store.Tx) (uint64, error) {
	ahead := time.Duration(m.s.ahead.Load())
	if ahead == 0 || tx.Empty() {
		return m.Member.Propose(ctx, tx)
	}
	command, err := tx.Encode(time.Now().Add(ahead))
	if err != nil {
		return 0, err
	}
	return m.Accept(ctx, command)
}

// move gives a worker an address that no machine had before, and breaks its connections.
func (s *swarmed) move(w *worker) {
	s.addresses++
	w.address.Store(new(netip.AddrFrom4([4]byte{198, 18, byte(s.addresses >> 8), byte(s.addresses)})))
	s.trace.Log("%s has the address %s", w.host, w.address.Load())
	if conn := w.conn.Load(); conn != nil {
		_ = (*conn).Close()
	}
}

// misdirected says which worker would send to an address that another does not have; "" if none.
func (s *swarmed) misdirected() string {
	for _, w := range s.workers {
		w.plane.mu.Lock()
		view := w.plane.follows
		w.plane.mu.Unlock()
		if view == nil {
			return w.node() + " follows no view"
		}
		for _, o := range s.workers {
			if got, want := view.Hosts[o.node()].Address, *o.address.Load(); got != want {
				return fmt.Sprintf("%s has %s at %s, not %s", w.node(), o.node(), got, want)
			}
		}
	}
	return ""
}
