package stackapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/stackhistory"
	"skep/admin/engine/swarmapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// numberOf returns the number of a release, or 0 for nil.
func numberOf(r *object.Release) uint64 {
	if r == nil {
		return 0
	}
	return r.Number
}

// progressOf returns a text that changes when a stack gets another release, or its last release sends a step. A plan
// from before that would take the services for what they no longer are.
func progressOf(s *store.Snapshot, stack string) string {
	return fmt.Sprint(numberOf(s.LastRelease(stack)), digests(s, stack))
}

// errOvertaken is the cause of a refusal that a new plan may not meet.
var errOvertaken = errkind.Errorf(errdefs.ErrConflict, "changed the stack first")

func overtaken(stack string) error {
	return fmt.Errorf("another release of stack %s %w: check 'skep stack history %[1]s', and try again", stack, errOvertaken)
}

// maxPlans limits how often a deploy or a rollback is planned while others overtake it.
const maxPlans = 5

// replanning calls f again as long as another release overtakes its plan.
func replanning(f func() (api.ReleaseReply, error)) (reply api.ReleaseReply, err error) {
	for range maxPlans {
		if reply, err = f(); !errors.Is(err, errOvertaken) {
			break
		}
	}
	return reply, err
}

// record stores a planned release for the leader. If the swarm cannot store it, or the leader would have nothing to
// do, the reply has the release in Run, and the client runs it. decided is nil for a rollback.
func (a *API) record(ctx context.Context, plan swarmapi.CheckedPlan, decided *object.StackDecisions) (reply api.ReleaseReply, err error) {
	planned, caller := plan.Release, admin.Caller(ctx)
	planned.By, planned.Role = cmp.Or(caller.Name, caller.Role.String()), caller.Role.String()
	for i := range plan.Steps {
		plan.Steps[i].Body = nil // only the previews of older dashboards need the specs in the reply
	}
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if progressOf(s, planned.Stack) != progressOf(plan.State, planned.Stack) {
			return overtaken(planned.Stack)
		}
		if err := keepPayloads(tx, planned); err != nil {
			return err
		}
		reply = api.ReleaseReply{Steps: plan.Steps, Notes: plan.Notes, Warnings: plan.Warnings, Withheld: planned.Withheld}
		var stored stackhistory.Stored
		if a.Self != nil {
			stored = stackhistory.Store(tx, planned)
		}
		reply.Number = stored.Number
		if stored.Number == 0 {
			reply.NotStored = whyNotStored(s)
		}
		if !stored.LeaderHasWork {
			reply.Run = forClient(planned)
		}
		if decided != nil && stored.Level >= api.DecisionsLevel {
			putDecisions(tx, object.Copy(decided))
		}
		return nil
	})
	return reply, err
}

// forClient returns a release without its file and variables, which may be an admin's.
func forClient(planned *object.Release) *object.Release {
	r := *planned
	r.Compose, r.Variables = "", nil
	return &r
}

// keepPayloads makes a transaction depend on the secrets and configs of a release. A deploy through another manager may
// have replaced one since the plan, and a version that nothing uses is deleted at once.
func keepPayloads(tx *store.Tx, r *object.Release) error {
	for _, spec := range r.Specs() {
		for _, id := range object.PayloadIDs(spec.TaskTemplate.ContainerSpec) {
			if secret, ok := tx.Base().Secrets.Get(id); ok {
				tx.There(secret)
			} else if config, ok := tx.Base().Configs.Get(id); ok {
				tx.There(config)
			} else {
				return overtaken(r.Stack)
			}
		}
	}
	return nil
}
