package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A failover is the promotion that a user would make, once the lease of the lost home is known to be over.

// takeover is a group of volumes whose leases are over.
type takeover struct {
	// group has the records in the snapshot of the decision.
	group []*object.Volume
	// heard is when the home was last heard, by its own clock.
	heard   int64
	maxLoss time.Duration
}

// heldUp returns why a group that was ready does not fail over, although its home is down, or nothing.
func (g *guardian) heldUp(group []*object.Volume) string {
	first := group[0]
	state, answered := g.leaseOn(first, first.Lease.Standby)
	leaderWaitsNoMore := g.hearing(first).Silence >= lease.Wait
	if answered && leaderWaitsNoMore && state.Hearing.Silence < lease.Length/2 {
		return fmt.Sprintf("%s still hears %s, so the tasks there go on", g.name(first.Lease.Standby), g.name(first.Home))
	}
	return g.results[errandKey{failOver, first.Lease.Standby, first.ID}].err
}

// takeovers returns an errand for each group that is to fail over now.
func (g *guardian) takeovers() (all []errand) {
	for _, v := range g.drafts {
		if v.Lease == nil || !g.gone(v.Home) {
			continue
		}
		group := g.housed(v)
		if node, _ := g.successor(group); v != group[0] || node != v.Lease.Standby || g.unready(group) != "" {
			continue
		}
		if slices.ContainsFunc(group, func(m *object.Volume) bool { return !g.over(m) }) {
			continue
		}
		t := &takeover{maxLoss: g.usage.Protection(v).MaxLoss}
		for _, m := range group {
			stored, _ := g.snap.Volumes.Get(m.ID)
			t.group = append(t.group, stored)
			t.heard = max(t.heard, g.lastHeard(m))
		}
		all = append(all, errand{errandKey: errandKey{failOver, v.Lease.Standby, v.ID}, again: errandPause, takeover: t})
	}
	return all
}

// over reports whether the lease of a volume has certainly lapsed. Neither the standby nor the leader may
// have renewed it during the same period of [lease.Wait]. The standby's period ends at its last report, so
// the leader must have been silent for that long plus the age of the report.
func (g *guardian) over(v *object.Volume) bool {
	state, _ := g.leaseOn(v, v.Lease.Standby)
	sinceReport := g.now.Sub(g.disks.surveys[v.Lease.Standby].asked)
	standbySilent := state.Hearing.Heard != 0 && state.Hearing.Silence >= lease.Wait
	return standbySilent && g.hearing(v).Silence >= lease.Wait+sinceReport
}

// failOver promotes the standby's copies. It changes nothing if a record has changed since s.
func (k *keeper) failOver(ctx context.Context, s *store.Snapshot, t *takeover) error {
	first, usage := t.group[0], rules.NewUsage(s)
	node := first.Lease.Standby
	for _, v := range t.group {
		for _, rev := range revisionsOf(s, usage, v) {
			if err := k.Nodes.Fetch(ctx, node, rev); err != nil {
				return fmt.Errorf("%s cannot get the image of service %s: %w", rules.NodeName(s, node), rev.Service.Name, err)
			}
		}
	}
	pieces, err := k.Nodes.Pieces(ctx, node, volumerpc.Measure{})
	if err != nil {
		return err
	}
	tx, err := t.promote(s, pieces, time.Now())
	if err != nil {
		return err
	}
	if _, err = k.Store.Propose(ctx, tx); errors.Is(err, store.ErrSequence) {
		return nil // it is decided anew
	}
	if err == nil {
		k.Logger.WarnContext(ctx, "failed a volume over", "volume", first.Name, "from", rules.NodeName(s, first.Home), "to", rules.NodeName(s, node))
	}
	return err
}

// promote returns the transaction of a failover, given all data that the standby has.
func (t *takeover) promote(s *store.Snapshot, pieces []rules.Piece, now time.Time) (*store.Tx, error) {
	first := t.group[0]
	// Data that was set aside, or is of a former swarm, is only for a user to choose.
	own := slices.DeleteFunc(slices.Clone(pieces), func(p rules.Piece) bool {
		return p.Role == rules.Aside || !slices.ContainsFunc(t.group, func(v *object.Volume) bool { return p.ID == v.ID && p.Epoch == v.Epoch })
	})
	ps, err := rules.Promotions(s, first, own, rules.Choice{Node: first.Lease.Standby})
	if err != nil {
		return nil, err
	}
	tx := store.Begin(s)
	for _, v := range t.group {
		i := slices.IndexFunc(ps, func(p rules.Promotion) bool { return p.Volume.ID == v.ID })
		if i < 0 || ps[i].Taken == 0 || time.Duration(t.heard-ps[i].Taken) > t.maxLoss {
			return nil, fmt.Errorf("%s has no copy of volume %s that max_loss allows", rules.NodeName(s, first.Lease.Standby), v.Name)
		}
		// A database might not recover from a log that is older than its data.
		if ps[i].Taken != ps[0].Taken {
			return nil, fmt.Errorf("%s has no copies of the volumes %s and %s that show one instant", rules.NodeName(s, first.Lease.Standby), first.Name, v.Name)
		}
		promoted := rules.Promoted(s, ps[i], own)
		heard := max(t.heard, ps[i].Taken)
		promoted.FailedOver = &object.Failover{
			From: v.Home, Epoch: promoted.Epoch, Taken: ps[i].Taken, Heard: heard, Fenced: heard + int64(lease.Length), At: now.UnixNano(),
		}
		tx.Update(promoted)
	}
	// A home that has come back meanwhile has more than the copy.
	home, _ := s.Nodes.Get(first.Home)
	tx.There(home)
	return tx, nil
}
