package stackapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/stackcopy"
	"skep/admin/engine/stackhistory"
	"skep/admin/engine/stackplan"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// A release is the stored plan of a deploy or a rollback, which the leader then runs. Planning happens outside any
// transaction, so another deploy may change the stack in the meantime. This file stores a release only if the stack is
// still as its plan saw it, and otherwise has the caller plan again.

// numberOf returns the number of a release, or 0 for nil.
func numberOf(r *object.Release) uint64 {
	if r == nil {
		return 0
	}
	return r.Number
}

// stackFingerprint returns a string that changes when a stack gets another release, or one of its services changes. A
// plan that was made under another fingerprint is based on outdated services.
func stackFingerprint(s *store.Snapshot, stack string) string {
	return fmt.Sprint(numberOf(s.LastRelease(stack)), digests(s, stack))
}

// errStalePlan means that the stack changed between planning a release and storing it. Planning again may succeed.
var errStalePlan = errkind.Errorf(errdefs.ErrConflict, "changed the stack first")

func stalePlanError(stack string) error {
	return fmt.Errorf("another release of stack %s %w: check 'skep stack history %[1]s', and try again", stack, errStalePlan)
}

// maxPlans limits how often a deploy or a rollback is planned again because of concurrent ones.
const maxPlans = 5

// retryStalePlans calls f until it returns something other than [errStalePlan], at most [maxPlans] times.
func retryStalePlans(f func() (api.ReleaseReply, error)) (reply api.ReleaseReply, err error) {
	for range maxPlans {
		if reply, err = f(); !errors.Is(err, errStalePlan) {
			break
		}
	}
	return reply, err
}

// record stores a planned release for the leader to run. If the leader would have nothing to do, the reply has the
// release in Run, so that the client can check the unchanged services. decided is nil for a rollback.
func (a *API) record(ctx context.Context, plan stackplan.CheckedPlan, decided *object.StackDecisions) (reply api.ReleaseReply, err error) {
	planned := plan.Release
	caller := admin.Caller(ctx)
	planned.By, planned.Role = cmp.Or(caller.Name, caller.Role.String()), caller.Role.String()
	for i := range plan.Steps {
		plan.Steps[i].Body = nil // only a plan has the specs in its reply
	}
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if stackFingerprint(s, planned.Stack) != stackFingerprint(plan.State, planned.Stack) {
			return stalePlanError(planned.Stack)
		}
		if err := requirePayloads(tx, planned); err != nil {
			return err
		}
		reply = api.ReleaseReply{Steps: plan.Steps, Notes: plan.Notes, Warnings: plan.Warnings.Texts(), Withheld: planned.Withheld}
		var stored stackhistory.Stored
		if a.Self != nil {
			stored = stackhistory.Store(tx, planned)
		}
		stackcopy.MarkDeployed(tx, planned.Stack)
		reply.Number = stored.Number
		if !stored.LeaderHasWork {
			reply.Run = forClient(planned)
		}
		// decided has the choices that later deploys must keep (decisions.go).
		if decided != nil {
			next := object.Copy(decided)
			next.CopyOf = stackcopy.SourceOf(s, planned.Stack)
			putDecisions(tx, next)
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

// requirePayloads makes a transaction fail unless the secrets and configs of a release still exist. A deploy through
// another manager may have replaced one since the plan, and a version that nothing uses is deleted at once.
func requirePayloads(tx *store.Tx, r *object.Release) error {
	for _, spec := range r.Specs() {
		for _, id := range object.PayloadIDs(spec.TaskTemplate.ContainerSpec) {
			// There makes the transaction fail if the object has changed or is gone when it commits.
			if secret, ok := tx.Base().Secrets.Get(id); ok {
				tx.There(secret)
			} else if config, ok := tx.Base().Configs.Get(id); ok {
				tx.There(config)
			} else {
				return stalePlanError(r.Stack)
			}
		}
	}
	return nil
}
