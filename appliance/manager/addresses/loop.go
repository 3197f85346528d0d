// Package addresses chooses the node that holds each floating IP.
//
// The leader asks the nodes for the subnets of their network interfaces, and stores the candidate nodes with
// the address, so that the next leader can move it at once. An address moves when its holder is drained, lost or no
// longer eligible, or when another node can serve more at that address (package store/holders). A node whose proxy
// has failed counts as serving no routes, whatever the store says.
//
// When gossip suspects a holder, the leader probes it at once, and considers it lost if it does not respond within
// a second. If only its machine responds, the Skep process is probably restarting, and gets five more seconds.
package addresses

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/holders"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// A suspected holder has urgentTimeout to answer, any other node surveyTimeout.
	urgentTimeout = time.Second
	surveyTimeout = 2 * time.Second
	// maxSurveys limits the open questions to nodes that hold no address.
	maxSurveys = 16
	// roundInterval is the longest time between two plans.
	roundInterval = time.Second
	// answerTime is how long a drained holder keeps its address. The request to drain it may have come to that
	// address, and a move resets the connection.
	answerTime = 500 * time.Millisecond
)

// Survey asks a node for the subnets of its network cards, and whether its proxy fails to serve sites.
type Survey func(ctx context.Context, node string) (subnets []netip.Prefix, proxyFails bool, err error)

// Config is what the loop needs. All fields are required.
type Config struct {
	Store   store.Proposer
	Subnets Survey
	// Contact reports whether a node has a session, and whether gossip suspects it.
	Contact func(node string) (session, suspected bool)
	// Suspicion is signalled when gossip begins or ceases to suspect a node.
	Suspicion <-chan struct{}
	// Away reports whether a node's machine answers in place of its process.
	Away   func(ctx context.Context, node string) bool
	Logger *slog.Logger
}

type leader struct {
	Config
	watches map[string]*watch
	// urgent is set while a holder is suspected.
	urgent bool
	// open counts the questions whose answers have not been received.
	open    int
	answers chan answer
	asking  sync.WaitGroup
}

// Run chooses holders until ctx ends or the store fails.
func Run(ctx context.Context, cfg Config) error {
	l := &leader{Config: cfg, answers: make(chan answer)}
	defer l.asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		ch := l.Store.Since(l.Store.Snapshot().Index)
		if ch.Snapshot.Addresses.Len() == 0 && l.open == 0 {
			l.watches = nil
			if err := loop.Wait(ctx, ch.Changed, time.Time{}); err != nil {
				return err
			}
			continue
		}
		if err := l.round(ctx, ch.Snapshot); err != nil {
			return err
		}
		if err := l.wait(ctx, ch.Changed); err != nil {
			return err
		}
	}
}

func (l *leader) wait(ctx context.Context, changed <-chan struct{}) error {
	interval := roundInterval
	if l.urgent {
		interval = suspectPause
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case a := <-l.answers:
		l.open--
		if w := l.watches[a.node]; w != nil {
			w.hear(a, time.Now())
		}
	case <-changed:
	case <-l.Suspicion:
	case <-time.After(interval):
	}
	return nil
}

func (l *leader) round(ctx context.Context, s *store.Snapshot) error {
	now := time.Now()
	changed := plan(s, l.look(ctx, s, now), now)
	if len(changed) == 0 {
		return pace.Pause(ctx, 10*min(time.Since(now), 10*time.Millisecond)) // a busy store must not keep this loop busy
	}
	if slices.ContainsFunc(changed, func(a *object.Address) bool { return leavesDrained(s, a) }) {
		if err := pace.Pause(ctx, answerTime); err != nil {
			return err
		}
	}
	tx := store.Begin(s)
	for _, a := range changed {
		tx.Update(a.Clone())
	}
	if _, err := l.Store.Propose(ctx, tx); errors.Is(err, store.ErrSequence) {
		return nil // the change that came first begins the next round
	} else if err != nil {
		return err
	}
	for _, a := range changed {
		if old, ok := s.Addresses.Get(a.ID); ok && old.Holder != a.Holder {
			l.Logger.InfoContext(ctx, "moved a floating IP", "address", a.ID, "from", old.Holder, "to", a.Holder)
		}
	}
	return nil
}

// leavesDrained reports whether a changed address moves away from a node that is drained.
func leavesDrained(s *store.Snapshot, a *object.Address) bool {
	old, _ := s.Addresses.Get(a.ID)
	holder, known := s.Nodes.Get(old.Holder)
	return known && a.Holder != holder.ID && holders.Drained(holder)
}

// look updates the watches, and asks the nodes that are due.
func (l *leader) look(ctx context.Context, s *store.Snapshot, now time.Time) map[string]sight {
	seen, watches := map[string]sight{}, map[string]*watch{}
	l.urgent = false
	for n := range s.Nodes.All() {
		if holders.Unable(s, n) != "" {
			continue
		}
		w := l.watches[n.ID]
		if w == nil {
			w = &watch{}
		}
		session, suspected := l.Contact(n.ID)
		w.see(session, suspected, now)
		holder := held(s, n.ID) > 0
		l.urgent = l.urgent || holder && suspected
		if w.due(holder, len(l.watches), now) && s.Addresses.Len() > 0 && (holder || l.open < maxSurveys) {
			w.asking = true
			l.ask(ctx, n.ID, holder && suspected)
		}
		seen[n.ID], watches[n.ID] = w.sight(now), w
	}
	l.watches = watches
	return seen
}

func (l *leader) ask(ctx context.Context, node string, urgent bool) {
	l.open++
	l.asking.Go(func() {
		select {
		case l.answers <- l.question(ctx, node, urgent):
		case <-ctx.Done():
		}
	})
}

func (l *leader) question(ctx context.Context, node string, urgent bool) answer {
	a := answer{node: node, urgent: urgent}
	timeout := surveyTimeout
	var knock sync.WaitGroup
	if urgent {
		timeout = urgentTimeout
		knock.Go(func() { a.away = l.Away(ctx, node) })
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	subnets, proxyFails, err := l.Subnets(limited, node)
	knock.Wait()
	a.ok, a.subnets, a.proxyFails = err == nil, subnets, proxyFails
	return a
}
