package startorder

import (
	"cmp"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Step is the next step of a pre-deploy command. At most one of the first three fields is set.
type Step struct {
	// Start is set if the task is to be created: see [Start].
	Start bool
	// Service is the service's new state.
	Service *object.Service
	// Rollback is the reason to return the service to its previous spec.
	Rollback string
	// Next is when to plan again even if nothing changes; zero is never.
	Next time.Time
}

// Plan decides on the pre-deploy command of a service that [object.Service.AwaitsPreDeploy].
func Plan(snap *store.Snapshot, svc *object.Service, now time.Time) Step {
	switch run := svc.Order.Run; run.State {
	case object.PreDeployDue:
		return planStart(snap, svc, now)
	case object.PreDeployRunning:
		return planEnd(snap, svc, now)
	default: // every update and rollback resets the status
		return announce(svc, swarm.UpdateStatePaused, failure(run.Error), now)
	}
}

func planStart(snap *store.Snapshot, svc *object.Service, now time.Time) Step {
	if object.ScaledToZero(&svc.Spec) {
		return Step{}
	}
	if w, waits := Waiting(snap, svc); waits {
		return announce(svc, swarm.UpdateStateUpdating, "the pre-deploy command waits for "+w.For, now)
	}
	if why := volumeObstacle(snap, svc); why != "" { // the volume has changed since the deploy
		return fail(svc, why, now)
	}
	for t := range snap.TasksIn(svc.ID, store.SlotKey{Number: object.PreDeploySlot}) {
		if !object.Over(t) && !lost(snap, t.NodeID) {
			return announce(svc, swarm.UpdateStateUpdating, "the previous pre-deploy command is stopping", now)
		}
	}
	_, known := dataNode(snap, svc)
	return Step{Start: known}
}

func planEnd(snap *store.Snapshot, svc *object.Service, now time.Time) Step {
	t, ok := snap.Tasks.Get(svc.Order.Run.Task)
	switch {
	case !ok:
		return fail(svc, "its task was removed", now)
	case t.Status.State == swarm.TaskStateComplete:
		return finish(svc)
	case object.Ended(t.Status.State) || object.Ended(t.DesiredState):
		return fail(svc, cmp.Or(t.Status.Err, "its task was stopped"), now)
	case lost(snap, t.NodeID):
		return fail(svc, "its node is down, so the result is not known", now)
	}
	end := t.CreatedAt.Add(svc.Order.Timeout)
	if !end.After(now) {
		return fail(svc, fmt.Sprintf("it did not finish within %v (%s); its task was %s", svc.Order.Timeout, labelspec.PreDeployTimeout, t.Status.State), now)
	}
	step := announce(svc, swarm.UpdateStateUpdating, msgRuns, now)
	step.Next = end
	return step
}

const msgRuns = "the pre-deploy command is running"

func failure(why string) string { return "the pre-deploy command failed: " + why }

// finish hands the service to the updater.
func finish(svc *object.Service) Step {
	s := object.Copy(svc)
	s.Order.Run, s.UpdateStatus = object.PreDeployRun{Deploy: svc.Order.Run.Deploy}, nil
	return Step{Service: s}
}

// fail takes the service's failure action.
func fail(svc *object.Service, why string, now time.Time) Step {
	switch action := object.FailureAction(&svc.Spec); {
	case action == swarm.UpdateFailureActionContinue:
		return finish(svc)
	case action == swarm.UpdateFailureActionRollback && svc.PreviousSpec != nil && !previousIsHeld(svc):
		return Step{Rollback: "update rolled back because " + failure(why)}
	}
	s := withStatus(svc, swarm.UpdateStatePaused, failure(why), now)
	s.Order.Run.State, s.Order.Run.Error = object.PreDeployFailed, why
	return Step{Service: s}
}

// previousIsHeld reports whether the previous spec could not run either.
func previousIsHeld(svc *object.Service) bool {
	return svc.PreviousOrder != nil && svc.PreviousOrder.Run.State != object.PreDeployDone
}

// announce sets the update's status, unless it is so already.
func announce(svc *object.Service, state swarm.UpdateState, message string, now time.Time) Step {
	if u := svc.UpdateStatus; u != nil && u.State == state && u.Message == message {
		return Step{}
	}
	return Step{Service: withStatus(svc, state, message, now)}
}

func withStatus(svc *object.Service, state swarm.UpdateState, message string, now time.Time) *object.Service {
	s := object.Copy(svc)
	s.UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: &now, Message: message}
	return s
}

// lost reports whether a task's node is down or was removed.
func lost(snap *store.Snapshot, node string) bool {
	n, ok := snap.Nodes.Get(node)
	return node != "" && (!ok || n.Status.State == swarm.NodeStateDown)
}
