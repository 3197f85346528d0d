package object

import (
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// PreDeploySlot is the slot of the tasks that run a service's pre-deploy command. Users see it as 0.
const PreDeploySlot = -1

// StartOrder is what has to happen before a service's new tasks start. The API derives it from
// labels that it has checked; the labels alone have no effect. It is replaced, never changed.
type StartOrder struct {
	// After names the services that have to run, as the label does.
	After []string
	// Command is the pre-deploy command, or empty. It fails after Timeout.
	Command []string
	Timeout time.Duration
	// Run is the state of the command for the service's spec.
	Run PreDeployRun
}

// PreDeployRun is the run of a pre-deploy command for one deploy.
type PreDeployRun struct {
	// Deploy distinguishes the deploys of a service. A scale keeps it.
	Deploy uint64
	State  PreDeployState
	// Base is the revision that new tasks get until the command has succeeded. It is zero if the
	// service has none that may run.
	Base swarm.Version
	// Task is the ID of the task, once there is one. Error is why the run has failed.
	Task, Error string
}

// PreDeployState is the state of a [PreDeployRun].
type PreDeployState string

// The states. With PreDeployDone the command has succeeded, or need not run.
const (
	PreDeployDone    PreDeployState = ""
	PreDeployDue     PreDeployState = "due"
	PreDeployRunning PreDeployState = "running"
	PreDeployFailed  PreDeployState = "failed"
)

// IsPreDeploy reports whether a task runs its service's pre-deploy command.
func (t *Task) IsPreDeploy() bool { return t.Slot == PreDeploySlot }

// AwaitsPreDeploy reports whether no task may run the service's spec yet.
func (s *Service) AwaitsPreDeploy() bool { return s.Order != nil && s.Order.Run.State != PreDeployDone }

// ClearedVersion returns the latest revision that tasks may run, or zero.
func (s *Service) ClearedVersion() swarm.Version {
	if s.AwaitsPreDeploy() {
		return s.Order.Run.Base
	}
	return s.SpecVersion
}

// RolledBackOrder returns the order that the service has after a rollback. A rollback runs no
// command, so a spec for which the command has never succeeded stays held.
func (s *Service) RolledBackOrder() *StartOrder {
	if s.PreviousOrder == nil {
		return nil
	}
	o := *s.PreviousOrder
	switch {
	case o.Run.State == PreDeployDone:
	case s.Order != nil && s.Order.Run.Deploy == o.Run.Deploy:
		o.Run = s.Order.Run
	default:
		o.Run = PreDeployRun{Deploy: o.Run.Deploy, State: PreDeployFailed, Base: s.ClearedVersion(), Error: "it has never succeeded for the version that this rollback returns to"}
	}
	return &o
}
