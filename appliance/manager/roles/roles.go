// Package roles makes the Raft group match the roles of the nodes: it adds new managers,
// makes an odd number of those that have caught up with the log voters, and removes demoted
// and deleted nodes.
//
// It makes one change at a time, and only changes after which the reachable voters are still
// a quorum. A demoted node becomes a worker only after it has left the Raft group. The package
// also writes the manager status of the nodes, so that any majority of the managers shown as
// reachable can keep the swarm going.
//
// It issues no certificates and opens no connections: package ca decides whether a node may be
// a manager, and the node reports when it is ready.
//
// # Order of changes
//
// [Plan] first removes nodes that were demoted, deleted or have a new Raft ID; then gives votes
// to an odd number of those that have the log; then adds managers that have reported
// their Raft ID; then transfers the leadership if the leader's node is drained.
//
// A change to an even number of voters can cost the quorum. So it waits for responses,
// newer than the decision, from enough managers that have the log, and the next change
// follows at once. A manager that does not respond is passed over until it does. One that
// is silent for 5 s loses its vote before another gets one, and has a vote again when
// that makes the number odd. Of an even number that all answer, the one with the shortest
// log loses its vote: it may have just died. No vote is removed if the reachable rest were
// no majority; the API refuses such demotions first.
//
// Raft changes one vote at a time. In the milliseconds with an even number, the loss of half
// of the voters ends the quorum until one returns.
//
// A manager with a vote is shown as reachable, and so is the spare one of an even number.
// Others are unknown. docker swarm join returns when the node is shown as reachable. The
// deletion of a manager waits for its demotion. When a demoted node has a session with
// its new certificate, older ones are void (MinGeneration).
package roles

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/replica"
)

const (
	// interval is how often the replicas' health is checked, if there are several.
	interval = time.Second
	// fastInterval is the interval while a new manager waits for its vote.
	fastInterval = 25 * time.Millisecond
)

// Replica is the leader's interface to the Raft group.
type Replica interface {
	Members() []replica.Server
	// Contacts returns the last contact with each other member, by node.
	Contacts() map[string]replica.Contact
	AddNonvoter(ctx context.Context, id, nodeID string) error
	AddVoter(ctx context.Context, id, nodeID string) error
	DemoteVoter(ctx context.Context, id string) error
	Remove(ctx context.Context, id string) error
	// Transfer hands the leadership to a voter, "" for any.
	Transfer(ctx context.Context, nodeID string) error
}

// Config is what the roles loop needs.
type Config struct {
	Store   store.Proposer
	NodeID  string // of this manager
	Replica Replica
	// Generation returns the generation of the certificate that a node's session was opened
	// with.
	Generation func(node string) (generation uint64, ok bool)
	Logger     *slog.Logger
}

// Run manages the group until ctx ends or the store fails.
func Run(ctx context.Context, cfg Config) error {
	r := &run{cfg: cfg, began: time.Now(), missed: map[string]time.Time{}}
	var after uint64
	var due time.Time
	for {
		ch := cfg.Store.Since(after)
		after = ch.Snapshot.Index
		if ch.All || slices.ContainsFunc(ch.Keys, ofNode) || (!due.IsZero() && !due.After(time.Now())) {
			var err error
			if due, err = r.round(ctx, ch.Snapshot); err != nil {
				return err
			}
		}
		if err := loop.Wait(ctx, ch.Changed, due); err != nil {
			return err
		}
	}
}

func ofNode(k store.Key) bool { return k.Kind == object.KindNode }

// round makes one step. It returns when to make the next if nothing changes; zero is never.
func (r *run) round(ctx context.Context, snap *store.Snapshot) (next time.Time, err error) {
	v := r.view(snap, time.Now())
	step := Plan(v)
	if step.Do == Blocked {
		r.logBlocked(ctx, step)
	} else if step.Do != Rest && !r.again.After(v.Now) {
		r.apply(ctx, v, step)
		return time.Now(), nil
	}
	if changes := Statuses(v); len(changes) > 0 {
		tx := store.Begin(snap)
		for _, n := range changes {
			tx.Update(n)
		}
		if _, err := r.cfg.Store.Propose(ctx, tx); err != nil && !errors.Is(err, store.ErrSequence) {
			return next, fmt.Errorf("write manager status: %w", err)
		}
		return v.Now, nil
	}
	switch {
	case v.unsettled():
		return v.Now.Add(fastInterval), nil
	case len(v.Servers) > 1 || step.Do != Rest || v.awaitsSession():
		return v.Now.Add(interval), nil
	}
	return next, nil
}

type run struct {
	cfg   Config
	began time.Time
	again time.Time // no step before this time
	last  Step      // the last step that was logged
	// missed is View.Missed.
	missed map[string]time.Time
}

// view returns the input of the next decision.
func (r *run) view(snap *store.Snapshot, now time.Time) View {
	return View{
		Self: r.cfg.NodeID, Snapshot: snap, Servers: r.cfg.Replica.Members(), Contacts: r.cfg.Replica.Contacts(),
		Missed: r.missed, Generation: r.cfg.Generation, Began: r.began, Now: now,
	}
}

// logBlocked logs once why a change is not made.
func (r *run) logBlocked(ctx context.Context, s Step) {
	if s != r.last {
		r.cfg.Logger.WarnContext(ctx, "could not change the Raft membership", "step", string(s.Do), "node", s.NodeID, "raft", s.ID, "why", s.Why)
	}
	r.last = s
}

// apply makes one change of the group. A change that fails is planned again.
func (r *run) apply(ctx context.Context, v View, s Step) {
	r.last = s
	err := r.confirm(ctx, v, s)
	if err == nil {
		err = r.discount(ctx, s)
	}
	if err == nil {
		err = r.change(ctx, s)
	}
	log := r.cfg.Logger.With("step", string(s.Do), "node", s.NodeID, "raft", s.ID, "why", s.Why)
	if err == nil {
		log.InfoContext(ctx, "changed the Raft membership")
		if (s.Do == Promote || s.Do == Demote) && v.even() {
			r.awaitReplication(ctx)
		}
		return
	}
	if ctx.Err() == nil {
		log.WarnContext(ctx, "could not change the Raft membership", "err", err)
	}
	if errors.Is(err, errGone) {
		r.missed[s.ID] = time.Now() // the next step may concern another manager
		return
	}
	r.again = time.Now().Add(interval)
}

// discount writes the status that must precede a step.
func (r *run) discount(ctx context.Context, s Step) error {
	for {
		v := r.view(r.cfg.Store.Snapshot(), time.Now())
		nodes := discounted(v, s)
		if len(nodes) == 0 {
			return nil
		}
		tx := store.Begin(v.Snapshot)
		for _, n := range nodes {
			tx.Update(n)
		}
		if _, err := r.cfg.Store.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}

func (r *run) change(ctx context.Context, s Step) error {
	switch g := r.cfg.Replica; s.Do {
	case Add:
		return g.AddNonvoter(ctx, s.ID, s.NodeID)
	case Promote:
		return g.AddVoter(ctx, s.ID, s.NodeID)
	case Demote:
		return g.DemoteVoter(ctx, s.ID)
	case Remove:
		return g.Remove(ctx, s.ID)
	case Transfer:
		return g.Transfer(ctx, s.NodeID)
	case Rest, Blocked:
	}
	return nil
}
