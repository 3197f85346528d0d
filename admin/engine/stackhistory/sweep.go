package stackhistory

import (
	"context"
	"slices"

	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/stackcopy"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

// SweepStep runs [Sweep] after the removal of a service whose stack has a stored file or releases.
func SweepStep(state *swarmstate.State) pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Removals: true, Finish: func(ctx context.Context, c *pipeline.Change) {
		if c.Spec != nil {
			return
		}
		stack := c.Old.Spec.Labels[api.StackLabel]
		if _, hasFile := c.State.Stacks.Get(stack); hasFile || c.State.LastRelease(stack) != nil {
			Sweep(ctx, state)
		}
	}}
}

// Sweep deletes the kept Compose file and the history of releases of each stack that has no services left.
// Docker's API has no request that removes a stack: a stack is gone when its last service is.
//
// Call it after a service was removed, and not in the same transaction. There, two clients that remove the last two
// services at once would each still see the other's. An error is only logged, because the next call catches up.
func Sweep(ctx context.Context, state *swarmstate.State) {
	err := state.Change(context.WithoutCancel(ctx), func(s *store.Snapshot, tx *store.Tx) error {
		used := map[string]bool{}
		for o := range s.Services.All() {
			if !o.PendingDelete {
				used[o.Spec.Labels[api.StackLabel]] = true
			}
		}
		for o := range s.Stacks.All() {
			if !used[o.ID] {
				tx.Delete(o)
			}
		}
		var removed []*object.StackDecisions
		for d := range s.StackDecisions.All() {
			if !used[d.ID] && !willCreateServices(s.LastRelease(d.ID)) {
				removed = append(removed, d)
			}
		}
		sweepDecisions(tx, removed)
		for r := range s.Releases.All() {
			if !used[r.Stack] && !willCreateServices(s.LastRelease(r.Stack)) {
				tx.Delete(r)
			}
		}
		return nil
	})
	if err != nil {
		state.Logger.WarnContext(ctx, "cannot delete the Compose file and history of a removed stack", "err", err)
	}
}

// willCreateServices reports whether a release is about to create services, so that its stack must keep its history
// although it has none now. Either the stack is new, or the release has removed all services to free their ports or
// volumes for others.
func willCreateServices(r *object.Release) bool {
	return r != nil && r.Outcome == object.Deploying && !r.Begun &&
		slices.ContainsFunc(r.Steps, func(s object.ReleaseStep) bool { return s.Action == object.StepCreate && !s.Sent })
}

// maxRemembered limits how many removed stacks keep their decisions. A manager cannot tell when a directory on a node
// is deleted, so without a limit they would accumulate.
const maxRemembered = 100

// sweepDecisions reduces the decisions of removed stacks to the mounts whose data may still be on a node, so that a
// later deploy of the same stack finds that data. A swarm volume needs no decision, because its own labels say which
// path it holds. A copy of another stack stays one while it has volumes.
func sweepDecisions(tx *store.Tx, removed []*object.StackDecisions) {
	slices.SortFunc(removed, func(a, b *object.StackDecisions) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
	for i, d := range removed {
		left := &object.StackDecisions{ID: d.ID, Meta: d.Meta, CopyOf: stackcopy.SourceOf(tx.Base(), d.ID)}
		left.Mounts = slices.DeleteFunc(slices.Clone(d.Mounts), func(m object.MountDecision) bool { return !mayHaveData(tx.Base(), m) })
		switch {
		case len(left.Mounts) == 0 && left.CopyOf == "" || i >= maxRemembered:
			tx.Delete(d)
		case len(left.Mounts) < len(d.Mounts) || d.ReadAs != "" || left.CopyOf != d.CopyOf:
			tx.Update(left)
		}
	}
}

func mayHaveData(s *store.Snapshot, m object.MountDecision) bool {
	for n := range s.Nodes.All() {
		hasVolume := m.As == object.MountLocal && slices.ContainsFunc(n.Homes, func(h object.Home) bool { return slices.Contains(h.Volumes, m.Data) })
		if hasVolume || slices.Contains(m.Nodes, n.ID) {
			return true
		}
	}
	return false
}
