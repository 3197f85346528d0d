package notify

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"skep/store"
	"skep/store/object"
)

const (
	// minPause is the least time between two messages to a notifier.
	minPause = 30 * time.Second
	// A failed post is tried again after minRetry. The pause doubles up to maxRetry.
	minRetry, maxRetry = 10 * time.Second, 5 * time.Minute
	// maxRetryAfter limits the pause that a server can ask for.
	maxRetryAfter = time.Hour
	// saveTimeout limits one write of a record.
	saveTimeout = 10 * time.Second
)

// sender posts to one notifier, one request at a time.
type sender struct {
	service *Service
	store   store.Proposer // may be nil
	// busy is set while the work from next runs, which then owns the fields below.
	busy atomic.Bool
	// state is the record with the result of the last post; nil before the first.
	state   *object.Notifier
	unsaved bool
	retry   time.Duration
	due     time.Time
}

// next returns the work that is due, or nil. The caller must run it.
func (s *sender) next(h *history, snap *store.Snapshot, record *object.Notifier) func(context.Context) {
	if s.busy.Load() {
		return nil
	}
	n := s.current(record)
	var c changes
	var news bool
	if n.Heartbeat != 0 {
		news = s.store != nil && h.well(snap) // only the leader knows that
	} else {
		c = plan(h, n)
		// A failure that is in the record is a problem, which only a successful post ends.
		news = len(c.begun)+len(c.ended) > 0 || n.Error != "" && s.store != nil
	}
	posts := news && !h.now.Before(s.due)
	if !posts && !s.unsaved {
		return nil
	}
	s.busy.Store(true)
	return func(ctx context.Context) {
		defer s.busy.Store(false)
		if posts {
			s.send(ctx, n, c)
		}
		s.save(ctx)
	}
}

// current returns a copy of the record, with what this sender knows better.
func (s *sender) current(record *object.Notifier) *object.Notifier {
	n := *record
	switch {
	case s.state != nil:
		n.Told, n.Error, n.Failing = s.state.Told, s.state.Error, s.state.Failing
	case s.store == nil:
		n.Told, n.Error, n.Failing = nil, "", 0
	}
	return &n
}

func (s *sender) send(ctx context.Context, n *object.Notifier, c changes) {
	failure, pause := n.Error, minPause
	var err error
	if n.Heartbeat != 0 {
		// Only a look sends a ping, so it is due a little before the look that is to send it.
		pause = time.Duration(n.Heartbeat) - lookInterval/2
		_, err = s.service.ping(ctx, n, "all is well")
	} else {
		_, err = s.service.post(ctx, n, newMessage(c, s.service.Name(), time.Now()))
	}
	switch {
	case err == nil:
		n.Told, n.Error, n.Failing = c.told, "", 0
		s.retry = 0
		s.due = time.Now().Add(pause)
	case ctx.Err() != nil:
		return
	default:
		s.service.Logger.WarnContext(ctx, "could not post to notifier", "notifier", n.Name, "err", err)
		if n.Error == "" {
			n.Failing = time.Now().UnixNano()
		}
		n.Error = err.Error()
		s.retry = min(max(2*s.retry, minRetry), maxRetry)
		if n.Heartbeat != 0 {
			s.retry = min(s.retry, pause)
		}
		refusal, _ := errors.AsType[refusalError](err)
		s.due = time.Now().Add(max(s.retry, refusal.wait))
	}
	s.state = n
	changed := n.Heartbeat == 0 || n.Error != failure // a ping costs no write
	s.unsaved = s.unsaved || s.store != nil && changed
}

// save writes the result of the last post. After a failure the next look tries again, and the
// message is not repeated.
func (s *sender) save(ctx context.Context) {
	if !s.unsaved {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	snap := s.store.Snapshot()
	record, ok := snap.Notifiers.Get(s.state.ID)
	if !ok {
		return
	}
	draft := s.current(record).Clone()
	object.Lower(draft, snap.Cluster().Level())
	tx := store.Begin(snap)
	tx.Update(draft)
	if _, err := s.store.Propose(ctx, tx); err != nil {
		s.service.Logger.DebugContext(ctx, "could not record which alerts were sent", "notifier", record.Name, "err", err)
		return
	}
	s.unsaved = false
}
