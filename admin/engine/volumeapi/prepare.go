package volumeapi

import (
	"context"
	"slices"

	"skep/store"
	"skep/store/volumes"
)

// PrepareDataDir has a node make a data directory ready to become a home at once, and returns its key. Given the ID and
// the name of a new volume, it prepares a copy for that volume instead.
type PrepareDataDir func(ctx context.Context, node, key, cloneID, cloneName string) (string, error)

// standIns has, by the ID of a volume, the earlier state that shows what its copy showed when a promotion was planned.
type standIns map[string]volumes.DataDir

func (in standIns) applyTo(plan *volumes.Recovery) {
	for i, p := range plan.Promotions {
		if state, ok := in[p.Volume.ID]; ok {
			plan.Promotions[i].DataDir = state
		}
	}
}

// prepare has the data of a plan built, while the tasks still run on their present data. Syncs continue meanwhile, so a
// copy may leave the instant that it shared with that data. Its state of that instant is then built, too.
func (a *API) prepare(ctx context.Context, s *store.Snapshot, plan *volumes.Recovery) (standIns, error) {
	in := standIns{}
	for { // each further pass has replaced a copy, so this ends
		if err := a.buildKept(ctx, s, plan); err != nil {
			return nil, err
		}
		before := len(in)
		if err := a.findStandIns(ctx, s, plan, in); err != nil || len(in) == before {
			return in, err
		}
		in.applyTo(plan)
	}
}

func (a *API) buildKept(ctx context.Context, s *store.Snapshot, plan *volumes.Recovery) error {
	// A build may take long, so the second pass makes sure that what was built before it is still there.
	for _, p := range slices.Repeat(plan.Promotions, 2) {
		if !isKept(p.DataDir) {
			continue
		}
		if _, err := a.Prepare(ctx, p.Node, p.Key, "", ""); err != nil {
			return conflict("volume %s is unchanged, because %s cannot prepare that data: %v", p.Volume.Name, volumes.NodeName(s, p.Node), err)
		}
	}
	return nil
}

// findStandIns adds a state to in for each copy of a plan that no longer shows the instant of the built data.
func (a *API) findStandIns(ctx context.Context, s *store.Snapshot, plan *volumes.Recovery, in standIns) error {
	for _, p := range plan.Promotions {
		sharesInstant := slices.ContainsFunc(plan.Promotions, func(o volumes.Promotion) bool { return isKept(o.DataDir) && o.Taken == p.Taken })
		isOwnCopy := p.Role == volumes.Copy && p.Serves(p.Volume)
		if !isOwnCopy || !sharesInstant {
			continue
		}
		dirs, err := a.DataDirs(ctx, p.Node, Measured{})
		if err != nil {
			return conflict("volume %s is unchanged, because %s cannot list its data: %v", p.Volume.Name, volumes.NodeName(s, p.Node), err)
		}
		state, ok := p.SameInstant(dirs)
		if !ok {
			return conflict("volume %s is unchanged, because its copy has changed since it was shown to you: run 'skep volume promote' again", p.Volume.Name)
		}
		if state.Role != volumes.Copy {
			in[p.Volume.ID] = state
		}
	}
	return nil
}
