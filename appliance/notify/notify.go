// Package notify sends alerts about the problems of "skep status" to notifiers, which are webhooks such as Slack or
// ntfy. It also serves the API routes that manage notifiers.
//
// The leader sends an alert once a problem has lasted a minute, and another when it is resolved. It stores what it
// has sent in the notifier's record in Raft, so that the next leader does not send it again. The record is written
// after the request, so an alert may be repeated if the leader fails in between. A manager without a leader alerts
// about that itself. It cannot write to Raft, so it remembers that alert only in memory.
//
// Some failures leave no node that could send an alert, such as the loss of the only manager. A heartbeat notifier
// covers those: the leader pings it while there are no problems, and an external monitor notices when the pings stop.
//
// A notifier's URL and headers leave this package only in its requests.
package notify

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// lookInterval is the time between two looks at the problems.
const lookInterval = 5 * time.Second

// Service is the part of a node that notifies.
type Service struct {
	// Name returns the node's host name.
	Name func() string
	// Role reports whether this manager leads, and whether it knows of a leader.
	Role func() (leads, hasLeader bool)
	// Facts returns the facts of skep status.
	Facts func(context.Context) problems.Facts
	// Transport replaces the network in tests.
	Transport http.RoundTripper
	Logger    *slog.Logger
}

// Run runs on every manager, with its replica. While there is no notifier, it only waits for one.
func (s *Service) Run(ctx context.Context, p store.Proposer) error {
	for after := uint64(0); ctx.Err() == nil; {
		ch := p.Since(after)
		if after = ch.Snapshot.Index; ch.Snapshot.Notifiers.Len() > 0 {
			s.watch(ctx, p)
			after = 0
			continue
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// watch looks at the problems until ctx ends or the last notifier is removed.
func (s *Service) watch(ctx context.Context, p store.Proposer) {
	var posts sync.WaitGroup
	defer posts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all, own := feed{service: s, posts: &posts, store: p}, feed{service: s, posts: &posts}
	for p.Snapshot().Notifiers.Len() > 0 {
		leads, hasLeader := s.Role()
		if leads {
			f := s.Facts(ctx)
			all.history.observe(problems.Everywhere(f), problems.Unheard(f), time.Now())
			all.tell(ctx, p.Snapshot())
		} else {
			all.history, all.senders = history{}, nil
		}
		own.history.observe(leaderless(s.Name(), hasLeader), nil, time.Now())
		own.tell(ctx, p.Snapshot())
		if pace.Pause(ctx, lookInterval) != nil {
			return
		}
	}
}

// leaderless returns the problem of a manager that knows of no leader.
func leaderless(name string, hasLeader bool) []problems.Problem {
	if hasLeader {
		return nil
	}
	return []problems.Problem{problems.New(problems.LeaderUnknown, name).OnNode(name).
		WithDetails("unless the other managers have a leader, the swarm cannot be changed, failed tasks are not replaced, and no other alerts are sent").
		WithHint("on " + name + ": skep status")}
}

// feed posts one history of problems to all notifiers.
type feed struct {
	service *Service
	posts   *sync.WaitGroup
	// store records what was posted. It is nil if only memory does.
	store   store.Proposer
	history history
	senders map[string]*sender // by the notifier's ID
}

// tell starts the posts that are due. It does not wait for them.
func (f *feed) tell(ctx context.Context, snap *store.Snapshot) {
	if f.senders == nil {
		f.senders = map[string]*sender{}
	}
	maps.DeleteFunc(f.senders, func(id string, _ *sender) bool { return snap.Get(object.KindNotifier, id) == nil })
	for n := range snap.Notifiers.All() {
		if f.senders[n.ID] == nil {
			f.senders[n.ID] = &sender{service: f.service, store: f.store}
		}
		if work := f.senders[n.ID].next(&f.history, snap, n); work != nil {
			f.posts.Go(func() { work(ctx) })
		}
	}
}
