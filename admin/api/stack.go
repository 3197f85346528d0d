package api

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/store/object"
	"skep/store/warning"
)

// Before a stack is deployed, a manager can show what the deploy would change. The client sends the Compose file in a
// [StackRequest], together with the variables and files that it refers to, because the manager cannot read the user's
// disk. The manager translates that into [StackObjects], compares them with the swarm, and replies with a
// [StackPlan], which has one [StackStep] for each network, secret, config and service.

// StackLabel names the stack of an object.
const StackLabel = "com.docker.stack.namespace"

// ImageLabel has the image of a stack's service as the Compose file names it, before pinning.
const ImageLabel = "com.docker.stack.image"

// StackRequest is a Compose file with all that it refers to.
type StackRequest struct {
	Compose string
	// Variables take the place of the environment.
	Variables map[string]string
	// Env has more variables, in the format of a .env file. Those of Variables take precedence. With Env, a request is
	// refused if it lacks a setting that the stack was deployed with, and a plan also if the deploy would be incomplete.
	Env *string `json:",omitempty"`
	// Files take the place of the disk. Their paths are those of [StackNotes.Files].
	Files map[string][]byte
	// Logins are for looking images up, by the name of their registry.
	Logins RegistryLogins `json:",omitzero"`
	// Prune removes the stack's services that the file does not have.
	Prune bool
	// Partly deploys what can be deployed, and leaves a failed release in place, as --atomic=false does.
	Partly bool `json:",omitzero"`
	// OnlyCheck asks whether the deployment would be refused. No tag is looked up, and the only steps that are
	// returned are those that keep a network, a secret or a config.
	OnlyCheck bool `json:",omitzero"`
	// Translated says that a client has made the file of a project, and that nothing is to be added.
	Translated bool `json:",omitzero"`
	// Unset names variables without a value that the file used before it was translated.
	Unset []string `json:",omitempty"`
	// KeepImages has the full names of the services that keep their image until the file names another.
	KeepImages []string `json:",omitempty"`
	// PullImages has the full names of the services that take the newest image of their tag, even as a data store with data.
	PullImages []string `json:",omitempty"`
	// Built has the images that a deploy would build. They are not looked up, and their services keep what they run.
	Built []string `json:",omitempty"`
	// Inactive has the full names of the services whose profiles are not active. Prune leaves them.
	Inactive []string `json:",omitempty"`
	// Digest, unless it is empty, must be that of the plan for a deployment to go ahead.
	Digest string `json:",omitempty"`
	// Copy matters if the stack is, or is to become, a copy of another.
	Copy CopyOptions `json:",omitzero"`
	// Swarm is set by the server, unless the file is translated.
	Swarm *StackSwarm `json:"-"`
}

// RegistryLogins are credentials by the name of their registry, such as docker.io.
type RegistryLogins map[string]*registry.AuthConfig

// For returns the login for an image, or nil.
func (l RegistryLogins) For(image string) *registry.AuthConfig {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil
	}
	return l[reference.Domain(name)]
}

// StackNotes are remarks on a request.
type StackNotes struct {
	// Files has the paths that the Compose file refers to, and whether the request
	// had them. If one is missing, there are no objects and no steps.
	Files    map[string]bool
	Warnings []string
}

// StackObjects are what a Compose file describes, each list sorted by name. Services refer
// to other objects by name only.
type StackObjects struct {
	// Files is that of [StackNotes].
	Files    map[string]bool
	Warnings warning.List `json:"-"`
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
	Services []swarm.ServiceSpec
	// Variables are those of the request, with those of its Env.
	Variables map[string]string `json:"-"`
	// Unset names the variables that the file uses and the request lacks, and Emptied those of them without a default.
	Unset, Emptied []string `json:"-"`
	// KeepImages has the full names of the services that keep their image until the file names another.
	KeepImages []string `json:"-"`
	// PullImages has the full names of the services that take the newest image of their tag, even as a data store with data.
	PullImages []string `json:"-"`
	// Inactive has the full names of the services whose profiles are not active. Prune leaves them.
	Inactive []string `json:"-"`
	// EnvFiles is that of [CopyOptions], for the files that the server has read.
	EnvFiles map[string]map[string]string `json:"-"`
	// Volumes are to be created before the services. Mounts has a line for each mount, and NewMounts those that are new.
	Volumes           []volume.CreateRequest `json:"-"`
	Mounts, NewMounts []string               `json:"-"`
	// KindNote names the stack's kind, if this deploy decides or changes it.
	KindNote string `json:"-"`
	// Decided is what the translation has settled.
	Decided object.Decisions `json:"-"`
}

// StackPlan is the reply to a request.
type StackPlan struct {
	StackNotes
	Steps []StackStep
	// Notes say what Skep decides for the user.
	Notes []string `json:",omitempty"`
	// Withheld has a sentence for each part of the request that would not be deployed, such as an image whose tag its
	// registry does not resolve.
	Withheld []string `json:",omitempty"`
	// Variables are the values that the server has read, if the request has Env.
	Variables map[string]string `json:",omitempty"`
	// Digest is [DigestOf] the steps.
	Digest string `json:",omitempty"`
}

// DigestOf returns a hash of the changes that steps make. With it a deploy can require that its plan is still the one
// that the user has previewed.
func DigestOf(steps []StackStep) string {
	sum := sha256.New()
	for _, s := range steps {
		fmt.Fprintf(sum, "%q %q %q %q\n", s.Kind, s.Name, s.Action, s.Changes)
		if s.Action == StepRemove { // it has no changes that could show that the object is another by now
			fmt.Fprintln(sum, s.Version)
		}
	}
	return fmt.Sprintf("%.16x", sum.Sum(nil))
}

// The actions of steps.
const (
	StepCreate = string(object.StepCreate)
	StepUpdate = string(object.StepUpdate)
	StepRemove = string(object.StepRemove)
	StepKeep   = string(object.StepKeep)
)

// StackStep is what happens to one object.
type StackStep struct {
	// Kind is network, secret, config or service.
	Kind, Name, Action string
	// ID and Version are those of an object that exists. An update names the version,
	// so it fails if the object has changed since the plan.
	ID      string `json:",omitempty"`
	Version uint64 `json:",omitempty"`
	// Body is that of the request. A service's references to the secrets and configs
	// of earlier steps have no IDs: the client adds them.
	Body    any           `json:",omitempty"`
	Changes []StackChange `json:",omitempty"`
}

// Existing returns the step for an object that exists: an update if there are changes.
func (s StackStep) Existing(id string, version swarm.Version, changes []StackChange) StackStep {
	s.Action, s.ID, s.Version, s.Changes = StepUpdate, id, version.Index, changes
	if len(changes) == 0 {
		s.Action, s.Body = StepKeep, nil
	}
	return s
}

// Unread begins the error for a request whose Compose file the server cannot read.
const Unread = "Compose file: "

// IsUnread reports whether the text of a server's error says that the server could not read the request or its
// Compose file, as opposed to refusing a step of the plan.
func IsUnread(text string) bool {
	return strings.HasPrefix(text, Unread) || strings.HasPrefix(text, "request body") || strings.HasPrefix(text, "spec has at least")
}
