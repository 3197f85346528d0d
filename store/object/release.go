package object

import (
	"strconv"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
)

// A deploy of a stack changes several services in order, and must finish even if the client disconnects or the leader
// changes. It is therefore stored as a [Release], with one step for each service. The leader sends each step to the API
// as an ordinary request to create, update or remove that service, and records the progress here. Finished releases stay
// as the stack's history, and a rollback is a new release with the specs of an earlier one.
//
// A bystander is a service that the release is not judged by, because it is as the last good release had it.
// Package admin/release plans and runs releases.

// KindRelease is the kind of [Release].
const KindRelease Kind = "release"

// Release is one deploy of a stack: what each service is to be, and how far the swarm has come with that.
type Release struct {
	// ID is [ReleaseID].
	ID string
	swarm.Meta
	Stack  string
	Number uint64
	// By is the user who made the release, and Role that user's role. The leader acts with it. Role
	// is empty if the release [Release.IsRecorded], and so is By if its author is unknown.
	By, Role string
	// Commit is the git commit of the checkout that was deployed, if it had one.
	Commit string `cbor:",omitempty"`
	// Origin is set for a rollback. It is the number of the release that first had these specs.
	Origin uint64
	// Compose is the text of the file, if that is kept.
	Compose   string
	Variables *StackVariables
	// Mounts say what Skep has made of each mount.
	Mounts []string
	// Warnings are those of the plan of a rollback, which with Atomic has no client to hear them.
	Warnings []string
	// Withheld has a sentence for each folder whose edits, and each tag whose image, the release lacks.
	Withheld []string `cbor:",omitempty"`
	// Unarrived names the volumes that have not got the version of their folder which the steps carry.
	Unarrived []string `cbor:",omitempty"`
	// Steps has every service of the stack, each after those that it waits for.
	Steps []ReleaseStep

	// Since is the highest version among the stack's tasks before the release. A task with a higher
	// one has started or ended since, whatever the clocks say.
	Since uint64
	// AtOnce sends each service without waiting for those before it to run.
	AtOnce bool
	// StopsJobs lets the release end the migrations of earlier ones, instead of waiting for them.
	StopsJobs bool `cbor:",omitempty"`
	// Retry is set if the release has failed before, so that tasks which run now must keep running for a while.
	Retry bool
	// Atomic is set while a failure is to be followed by a rollback, which includes the time that the leader watches a
	// release that has succeeded. It stays set if the leader has rolled the release back.
	Atomic bool
	// Begun is set once all steps that wait for nothing are sent.
	Begun   bool
	Outcome Outcome
	// Error says why the release has not succeeded, or which bystanders still fail.
	Error string
	Ended time.Time
}

// Outcome is how a release has ended.
type Outcome string

// The outcomes. A release is superseded if its services were changed again before it had one.
const (
	Deploying  Outcome = "deploying"
	Succeeded  Outcome = "succeeded"
	Failed     Outcome = "failed"
	Superseded Outcome = "superseded"
)

// ReleaseStep is what a release does with one service.
type ReleaseStep struct {
	Name   string
	Action StepAction
	// Spec names networks by name, and secrets and configs by ID. It is nil for [StepRemove] and [StepLeave].
	Spec *swarm.ServiceSpec
	// Auth has the credentials for the image's registry; secret. With nil the service keeps its own.
	Auth *registry.AuthConfig
	// Restricted is [Revision.Restricted] for Spec, so that an admin's rollback does not lift it.
	Restricted bool
	// Before is a digest of the spec that the service had. Run is the iteration that a job is to have
	// next. With them a new leader knows whether the step has arrived.
	Before string
	Run    uint64
	// Skips changes a job without running it. Done is unused, but stored releases may have it, and decoding is strict.
	Skips bool
	Done  string
	// Bystander is set for a service that has no part in the outcome.
	Bystander bool
	Sent      bool
	// Completed is set if the service has done its work and ended.
	Completed bool
	// State says how the service is doing, for people. If Fails is set, Task may name the task
	// whose log says why. In a rollback that is still deploying, Fails says that the service has not
	// started in its old version, and that Spec is what it ran before.
	State string
	Fails bool
	Task  string
	// MustAnswer is set if a task that listens on none of its published ports does not count as running.
	MustAnswer bool `cbor:",omitempty"`
	// Routine is set if State is one that every good release passes through.
	Routine bool `cbor:",omitempty"`
}

// StepAction is what happens to an object of a stack.
type StepAction string

// The actions. StepKeep is for a service that is unchanged. StepLeave is for a service of the stack that the Compose
// file no longer has, and that is not removed.
const (
	StepCreate StepAction = "create"
	StepUpdate StepAction = "update"
	StepRemove StepAction = "remove"
	StepKeep   StepAction = "keep"
	StepLeave  StepAction = "leave"
)

// Changes reports whether the step creates, updates or removes its service.
func (s *ReleaseStep) Changes() bool { return s.Action != StepKeep && s.Action != StepLeave }

// Unsent reports whether the step has a change that the API has not accepted yet.
func (s *ReleaseStep) Unsent() bool { return s.Changes() && !s.Sent }

// ReleaseID returns the ID of a stack's release.
func ReleaseID(stack string, number uint64) string {
	return stack + "/" + strconv.FormatUint(number, 10)
}

// IsRollback reports whether the release returns to an earlier one.
func (r *Release) IsRollback() bool { return r.Origin != 0 }

// IsRecorded reports whether the release only records changes that were made through Docker's API.
func (r *Release) IsRecorded() bool { return r.Role == "" }

// Step returns the step for a service, or nil. r may be nil.
func (r *Release) Step(service string) *ReleaseStep {
	for i := 0; r != nil && i < len(r.Steps); i++ {
		if r.Steps[i].Name == service {
			return &r.Steps[i]
		}
	}
	return nil
}

// Specs returns the specs of the release's services.
func (r *Release) Specs() (specs []*swarm.ServiceSpec) {
	for _, step := range r.Steps {
		if step.Spec != nil {
			specs = append(specs, step.Spec)
		}
	}
	return specs
}

// PayloadIDs returns the IDs of the secrets and configs that a container mounts. c may be nil.
func PayloadIDs(c *swarm.ContainerSpec) (ids []string) {
	if c == nil {
		return nil
	}
	for _, ref := range c.Secrets {
		ids = append(ids, ref.SecretID)
	}
	for _, ref := range c.Configs {
		ids = append(ids, ref.ConfigID)
	}
	return ids
}

// Kind implements [Object].
func (*Release) Kind() Kind { return KindRelease }

// Key implements [Object].
func (r *Release) Key() string { return r.ID }

// Metadata implements [Object].
func (r *Release) Metadata() *swarm.Meta { return &r.Meta }

// Clone implements [Object].
func (r *Release) Clone() Object { return deepCopy(r) }
