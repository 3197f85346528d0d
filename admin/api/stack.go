package api

import (
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
)

// StackLabel names the stack of an object.
const StackLabel = "com.docker.stack.namespace"

// StackRequest is a Compose file with all that it refers to.
type StackRequest struct {
	Compose string
	// Variables take the place of the environment.
	Variables map[string]string
	// Files take the place of the disk. Their paths are those of [StackNotes.Files].
	Files map[string][]byte
	// Logins are for looking images up, by the name of their registry.
	Logins RegistryLogins `json:",omitzero"`
	// Prune removes the stack's services that the file does not have.
	Prune bool
	// OnlyCheck asks whether the deployment would be refused. No tag is looked up, and no step is returned.
	OnlyCheck bool `json:",omitzero"`
	// Translated says that a client has made the file of a project, and that nothing is to be added.
	Translated bool `json:",omitzero"`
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
	StackNotes
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
	Services []swarm.ServiceSpec
}

// StackPlan is the reply to a request.
type StackPlan struct {
	StackNotes
	Steps []StackStep
}

// The actions of steps.
const (
	StepCreate = "create"
	StepUpdate = "update"
	StepRemove = "remove"
	StepKeep   = "keep"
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

// IsUnread reports whether an error of the server is about the request for a plan, and not about a step.
func IsUnread(text string) bool {
	return strings.HasPrefix(text, Unread) || strings.HasPrefix(text, "request body")
}
