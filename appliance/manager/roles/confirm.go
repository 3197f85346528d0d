package roles

import (
	"context"
	"errors"
	"time"

	"skep/store/replica"
)

const (
	// moment is within which a manager that is alive answers; the leader contacts each several
	// times in it.
	moment = time.Second
	// glance is how often the answers are checked.
	glance = 2 * time.Millisecond
)

var (
	errSilent = errors.New("too few managers respond")
	errBehind = errors.New("too few managers have caught up with the Raft log")
	errGone   = errors.New("the manager does not respond")
)

// confirm checks that a change of the votes will not cost the quorum, which only a step to
// an even number of voters can do. It waits for answers that are newer than the decision,
// because an answer from a second ago does not prove that a manager is alive. The managers
// that answer must also have the log: one that was away for long needs time to get
// it, and if the leader died before a majority had the change, some would need
// more votes than there are.
func (r *run) confirm(ctx context.Context, v View, s Step) error {
	if s.Do != Promote && s.Do != Demote || v.even() {
		return nil
	}
	since, last := time.Now(), r.end()
	if err := r.most(ctx, moment, v, s, func(c replica.Contact) bool { return c.Last.After(since) }); err != nil {
		return err
	}
	err := r.most(ctx, silent, v, s, func(c replica.Contact) bool { return c.Last.After(since) && c.Match >= last })
	if errors.Is(err, errSilent) {
		return errBehind
	}
	return err
}

// most waits until a majority of the voters after a step satisfies there.
func (r *run) most(ctx context.Context, within time.Duration, v View, s Step, there func(replica.Contact) bool) error {
	return await(ctx, within, func() error {
		heard, voters := 0, 0
		contacts := r.cfg.Replica.Contacts()
		for _, o := range v.Servers {
			is := o.NodeID == v.Self || there(contacts[o.NodeID])
			switch {
			case o.ID == s.ID && s.Do == Promote && !is:
				return errGone
			case o.ID == s.ID && s.Do == Demote, o.ID != s.ID && !o.Voter:
				continue
			}
			voters++
			if is {
				heard++
			}
		}
		if heard <= voters/2 {
			return errSilent
		}
		return nil
	})
}

// end returns the last index of the leader's log, as far as the contacts tell.
func (r *run) end() (last uint64) {
	for _, c := range r.cfg.Replica.Contacts() {
		last = max(last, c.Match+c.Behind)
	}
	return last
}

// awaitReplication waits until every voter that answers has the last change of the votes.
// The fewer lack it when the leader dies, the sooner there is a new one. It is called when
// the number of voters is odd; after an even one the next step follows at once.
func (r *run) awaitReplication(ctx context.Context) {
	last := r.end()
	// A voter that has just died is waited for no longer than a moment.
	_ = await(ctx, moment, func() error {
		contacts := r.cfg.Replica.Contacts()
		for _, o := range r.cfg.Replica.Members() {
			if c := contacts[o.NodeID]; o.Voter && o.NodeID != r.cfg.NodeID && c.Match < last && time.Since(c.Last) <= silent {
				return errSilent
			}
		}
		return nil
	})
}

// await calls done until it returns nil, or returns its last error when the time is over.
func await(ctx context.Context, within time.Duration, done func() error) error {
	t := time.NewTicker(glance)
	defer t.Stop()
	for end := time.Now().Add(within); ; {
		err := done()
		if err == nil || time.Now().After(end) {
			return err
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unsettled reports whether a new manager waits for its vote, or the number of voters is even.
func (v View) unsettled() bool {
	for _, s := range v.Servers {
		if !s.Voter && v.leaving(s) == "" && !v.counts(s) {
			return true
		}
	}
	return v.even()
}
