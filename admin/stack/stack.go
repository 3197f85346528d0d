// Package stack has the types by which a Compose file becomes a plan: the requests
// that would deploy it, each with what it changes.
//
// The client sends those requests itself. So a deployment from the dashboard passes
// the same checks and leaves the same audit records as docker stack deploy.
package stack

import (
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
)

// Label names the stack of an object.
const Label = "com.docker.stack.namespace"

// Request is a Compose file with all that it refers to.
type Request struct {
	Compose string
	// Variables take the place of the environment.
	Variables map[string]string
	// Files take the place of the disk. Their paths are those of [Notes.Files].
	Files map[string][]byte
	// Logins are for looking images up, by the name of their registry.
	Logins Logins `json:",omitzero"`
	// Prune removes the stack's services that the file does not have.
	Prune bool
	// OnlyCheck asks whether the deployment would be refused. No tag is looked up, and no step is returned.
	OnlyCheck bool `json:",omitzero"`
	// Translated says that a client has made the file of a project, and that nothing is to be added.
	Translated bool `json:",omitzero"`
	// Swarm is set by the server, unless the file is translated.
	Swarm *Swarm `json:"-"`
}

// Logins are credentials by the name of their registry, such as docker.io.
type Logins map[string]*registry.AuthConfig

// For returns the login for an image, or nil.
func (l Logins) For(image string) *registry.AuthConfig {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil
	}
	return l[reference.Domain(name)]
}

// Notes are remarks on a request.
type Notes struct {
	// Files has the paths that the Compose file refers to, and whether the request
	// had them. If one is missing, there are no objects and no steps.
	Files    map[string]bool
	Warnings []string
}

// Objects are what a Compose file describes, each list sorted by name. Services refer
// to other objects by name only.
type Objects struct {
	Notes
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
	Services []swarm.ServiceSpec
}

// Plan is the reply to a request.
type Plan struct {
	Notes
	Steps []Step
}

// The actions of steps.
const (
	Create = "create"
	Update = "update"
	Remove = "remove"
	Keep   = "keep"
)

// Step is what happens to one object.
type Step struct {
	// Kind is network, secret, config or service.
	Kind, Name, Action string
	// ID and Version are those of an object that exists. An update names the version,
	// so it fails if the object has changed since the plan.
	ID      string `json:",omitempty"`
	Version uint64 `json:",omitempty"`
	// Body is that of the request. A service's references to the secrets and configs
	// of earlier steps have no IDs: the client adds them.
	Body    any      `json:",omitempty"`
	Changes []Change `json:",omitempty"`
}

// Existing returns the step for an object that exists: an update if there are changes.
func (s Step) Existing(id string, version swarm.Version, changes []Change) Step {
	s.Action, s.ID, s.Version, s.Changes = Update, id, version.Index, changes
	if len(changes) == 0 {
		s.Action, s.Body = Keep, nil
	}
	return s
}

// Unread begins the error for a request whose Compose file the server cannot read.
const Unread = "Compose file: "

// IsUnread reports whether an error of the server is about the request for a plan, and not about a step.
func IsUnread(text string) bool {
	return strings.HasPrefix(text, Unread) || strings.HasPrefix(text, "request body")
}
