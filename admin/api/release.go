package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/filetree"
	"skep/store/object"
	"skep/store/warning"
)

// A release is one deploy or rollback of a stack. The client submits the specs of the services, a manager plans and
// stores the release, and the leader carries it out while the client follows its history. These are the bodies of
// those requests. [object.Release] is the stored form, and explains the fields that the types here share with it.

// NoReleases says why a swarm that stores releases has none of a stack.
const NoReleases = "there is no such stack, or it was not deployed with 'skep stack deploy' or the dashboard"

// The values of [ReleaseRequest.ResolveImage], which are those of Docker's option.
const (
	ResolveAlways  = "always"
	ResolveChanged = "changed"
	ResolveNever   = "never"
)

// ReleaseRequest is the body of POST /skep/stacks/{name}/releases. The swarm must have the networks,
// secrets and configs that the services name, unless the request brings them.
type ReleaseRequest struct {
	Services []swarm.ServiceSpec
	// Networks, Secrets and Configs are created or updated once the release has passed its checks.
	Networks []network.CreateRequest `json:",omitempty"`
	Secrets  []swarm.SecretSpec      `json:",omitempty"`
	Configs  []swarm.ConfigSpec      `json:",omitempty"`
	// Commit is the git commit of the checkout.
	Commit string `json:",omitempty"`
	// Advice has the client's warnings about the file. The reply has those that the last deploy did not have.
	Advice []string `json:",omitempty"`
	// Warnings is Advice with a code for each warning, by which the server recognises one whose text has changed. If it
	// is set, the server ignores Advice.
	Warnings warning.List `json:",omitempty"`
	// BuiltIDs has the ID of each image in Built, because another build may have taken its name since.
	BuiltIDs map[string]string `json:",omitempty"`
	// StopJobs ends running migrations, instead of waiting for them.
	StopJobs bool `json:",omitzero"`
	// File has the Compose file and its variables, as far as they are to be kept. Unset names the
	// variables that it uses and that have no value.
	File  StackFile
	Unset []string `json:",omitempty"`
	// Mounts has a sentence for each mount, which the stack's history prints.
	Mounts []string `json:",omitempty"`
	// Withheld has a sentence for each folder whose edits do not arrive. With Atomic, the request is then refused.
	Withheld []string `json:",omitempty"`
	// Decided is what the client has settled, and the stack is to store.
	Decided object.Decisions `json:",omitzero"`
	// KeepImages has the full names of the services that keep their image until the file names another.
	KeepImages []string `json:",omitempty"`
	// PullImages has the full names of the services that take the newest image of their tag, even as a data store with data.
	PullImages []string `json:",omitempty"`
	// Inactive has the full names of the services whose profiles are not active. Prune leaves them.
	Inactive []string `json:",omitempty"`
	// Logins are for looking images up, and the services keep them.
	Logins RegistryLogins `json:",omitzero"`
	// ResolveImage is empty for [ResolveAlways]. Built names the images that were built for the release.
	ResolveImage string   `json:",omitempty"`
	Built        []string `json:",omitempty"`
	Prune        bool     `json:",omitzero"`
	// Copy matters if the stack is a copy of another. Its volumes must have been created before.
	Copy CopyOptions `json:",omitzero"`
	// Atomic and AtOnce are the fields of [object.Release].
	Atomic, AtOnce bool `json:",omitzero"`
}

// FolderComparison is the body of POST /skep/stacks/{name}/compare, with which an operator's deploy finds the edits
// that would not be applied. The reply has the size and hash of a file only if the request has them too.
type FolderComparison struct {
	// Volume is the volume of one of the stack's folders. Without it, Files are compared with those on Node, and must be
	// within the stack's bind mounts.
	Volume, Node string `json:",omitempty"`
	filetree.Question
}

// RefuseIncomplete returns the error of a deploy for which something would be withheld.
func RefuseIncomplete(withheld, remedies []string) error {
	return fmt.Errorf("a deploy is all or nothing, and %s", strings.Join(slices.Concat(withheld, remedies), "\n"))
}

// RollbackRequest is the body of POST /skep/stacks/{name}/rollback.
type RollbackRequest struct {
	// To is the number of a release, or 0 for the last one that worked before the present one.
	To uint64
	// From, unless it is 0, must be the number of the present release.
	From uint64
	// StopJobs ends running migrations, instead of waiting for them.
	StopJobs bool `json:",omitzero"`
	// SwitchVolumes lets a service return to the volume that it had in that release, if it uses another one now.
	SwitchVolumes bool `json:",omitzero"`
	// DryRun changes nothing, and replies with the steps, notes and warnings, and their digest.
	DryRun bool `json:",omitzero"`
	// Digest, unless it is empty, must be that of the plan.
	Digest string `json:",omitempty"`
}

// RollbackKeepsData is what users most need to know of a stack's rollback.
const RollbackKeepsData = "The data in its volumes stays as it is, and no job runs again."

// ReleaseReply says what a release changes, and who carries it out.
type ReleaseReply struct {
	Steps           []StackStep
	Notes, Warnings []string
	// LastWarnings are those of Warnings that a client shows after the result, so that they are not overlooked.
	LastWarnings []string `json:",omitempty"`
	// Withheld is that of [object.Release].
	Withheld []string `json:",omitempty"`
	// Number is that of the release, which the leader carries out unless Run is set. It is 0 if the
	// swarm does not store the release, and NotStored then says why.
	Number    uint64
	NotStored string `json:",omitempty"`
	// To is the release that a rollback returns to.
	To uint64 `json:",omitzero"`
	// Digest is [DigestOf] the steps of a dry run.
	Digest string `json:",omitempty"`
	// Run is a release that is not stored, for example because it changes nothing. The client can watch its services.
	Run *object.Release `json:",omitempty"`
}

// Release is a release of a stack, with the fields of [object.Release] that viewers may see.
type Release struct {
	Number   uint64
	By       string `json:",omitempty"`
	Created  time.Time
	Origin   uint64 `json:",omitzero"`
	Services []ReleaseService
	Mounts   []string `json:",omitempty"`
	Warnings []string `json:",omitempty"`
	Withheld []string `json:",omitempty"`
	Commit   string   `json:",omitempty"`
	// Lost says why a rollback cannot return to the release. It is set only if the request has the parameter images.
	Lost string `json:",omitempty"`
	// Recorded is set if the services were changed through Docker's API.
	Recorded bool `json:",omitzero"`
	// Serves is set if it is still deploying, but all its new tasks serve.
	Serves        bool `json:",omitzero"`
	Atomic, Begun bool
	Outcome       object.Outcome
	Error         string    `json:",omitempty"`
	Ended         time.Time `json:",omitzero"`
}

// ReleaseService is an [object.ReleaseStep] without its spec.
type ReleaseService struct {
	Name    string
	Action  object.StepAction
	Image   string `json:",omitempty"`
	Sent    bool
	State   string `json:",omitempty"`
	Fails   bool   `json:",omitzero"`
	Task    string `json:",omitempty"`
	Routine bool   `json:",omitzero"`
	// Waits is set if the release is deploying, and is waiting for this service.
	Waits bool `json:",omitzero"`
}

// History is the reply to GET /skep/stacks/{name}/releases.
type History struct {
	// Releases has the oldest first.
	Releases []Release
	// Version differs after each change of a release. A request with it in the parameter after waits for that.
	Version uint64
	// Previous is the release that a rollback returns to by default, or 0.
	Previous uint64
	// RolledBack is the failed release that the last one has undone automatically, or 0.
	RolledBack uint64 `json:",omitzero"`
	// Since has the services that were created, updated or removed in another way since the last release.
	Since []StackStep `json:",omitempty"`
	// NotStored says why the swarm stores no releases.
	NotStored string `json:",omitempty"`
}
