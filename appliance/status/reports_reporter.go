package status

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"skep/admin/problems"
	"skep/store/migration"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// lookInterval is the time between two looks at the node.
	lookInterval = 4 * time.Second
	// sendTimeout limits one report.
	sendTimeout = 5 * time.Second
	// AloneAfter is how long a node may be without a session before that is a problem: longer
	// than an election and a reconnection take.
	AloneAfter = 15 * time.Second
)

// Session is the state of the node's connection to the leader.
type Session struct {
	// Member is set while the node is in a swarm.
	Member, Connected bool
	// Count is the number of sessions so far.
	Count uint64
}

// Reporter sends a node's problems to the leader, and notes how long the node has had none.
type Reporter struct {
	Session func() Session
	Find    func(context.Context) []problems.Problem
	Send    func(context.Context, *Report) (*Receipt, error)
	// HasVolume reports whether the node has a local volume, or the directory of a bind mount.
	HasVolume func(ctx context.Context, name string) bool
	Logger    *slog.Logger

	mu   sync.Mutex
	lost time.Time // guarded by mu: when the node was first seen without a session; zero with one
	// acknowledged is guarded by mu, and is of the last receipt.
	acknowledged []object.Acknowledgement

	// Owned by Run.
	sent    []problems.Problem
	session uint64 // the count of the session that sent was sent in
	due     time.Time
	warned  bool
	volumes []string // of the last receipt
}

// Run reports until ctx ends.
func (r *Reporter) Run(ctx context.Context) error {
	for {
		r.look(ctx)
		if err := pace.Pause(ctx, lookInterval); err != nil {
			return err
		}
	}
}

// Alone returns how long the node has had no session with a leader, or 0.
func (r *Reporter) Alone() time.Duration {
	s := r.Session()
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.Connected || !s.Member {
		r.lost = time.Time{}
		return 0
	}
	if r.lost.IsZero() {
		r.lost = time.Now()
	}
	return time.Since(r.lost)
}

func (r *Reporter) look(ctx context.Context) {
	s, alone := r.Session(), r.Alone()
	switch {
	case alone >= AloneAfter && !r.warned:
		r.Logger.WarnContext(ctx, "cannot reach any manager; containers keep running", "for", alone.Round(time.Second))
		r.warned = true
	case s.Connected && r.warned:
		r.Logger.InfoContext(ctx, "reached the managers again")
		r.warned = false
	}
	if !s.Member {
		r.due = time.Time{}
		r.setAcknowledged(nil)
		return
	}
	found := problems.Shorten(r.Find(ctx)) // also without a session: the look gives them their start
	if !s.Connected {
		r.due = time.Time{}
		return
	}
	gone := slices.DeleteFunc(slices.Clone(r.volumes), func(name string) bool { return r.HasVolume(ctx, name) })
	if len(gone) == 0 && s.Count == r.session && time.Now().Before(r.due) && reflect.DeepEqual(found, r.sent) {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	receipt, err := r.Send(bounded, &Report{Problems: found, Gone: gone})
	if err != nil {
		r.Logger.DebugContext(ctx, "could not report problems", "err", err)
		r.due = time.Time{}
		return
	}
	r.sent, r.session, r.due = found, s.Count, time.Now().Add(receipt.Next)
	r.volumes = slices.DeleteFunc(receipt.Volumes, func(name string) bool { return slices.Contains(gone, name) })
	migration.RaiseWordings(receipt.Acknowledged)
	r.setAcknowledged(receipt.Acknowledged)
}

func (r *Reporter) setAcknowledged(all []object.Acknowledgement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acknowledged = all
}

// Acknowledged returns the acknowledgements of this node's problems, so that a worker shows what the managers show.
func (r *Reporter) Acknowledged() []object.Acknowledgement {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acknowledged
}

// Isolated returns how long the node has reached no leader, once that is a problem; else 0.
func (r *Reporter) Isolated() time.Duration {
	if alone := r.Alone(); alone >= AloneAfter {
		return alone
	}
	return 0
}
