package swarmapi

import (
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/remote"
	"skep/exec/dockerpath"
	"skep/store"
	"skep/store/object"
)

// Monitoring tools often mount a path below Docker's data directory, /var/lib/docker. On a node without Docker such a
// mount may be an empty folder, and the tool would silently see nothing. This file asks the nodes, and refuses a
// service for which that is so everywhere.

const (
	// lacksPath is the route at which a node says whether a mount would be empty. The mount's source is appended to
	// it.
	lacksPath = "/skep/lacks-docker-path"
	// lacksTimeout limits how long all nodes together take to answer.
	lacksTimeout = 5 * time.Second
)

func (a *API) lacksRoute() admin.Route {
	return a.Router.Read("GET "+lacksPath+"/{path...}", func(w http.ResponseWriter, r *http.Request) error {
		return httpapi.WriteJSON(w, http.StatusOK, a.DockerPaths.Lacks("/"+r.PathValue("path")))
	})
}

// dockerPathsStep is [API.checkDockerPaths]. A release has passed it as a plan.
func (a *API) dockerPathsStep() pipeline.Step {
	return pipeline.Step{For: pipeline.NewSpec &^ pipeline.Release, Check: func(ctx context.Context, c *pipeline.Change) error {
		return a.checkDockerPaths(ctx, c.State, c.Old, *c.Spec)
	}}
}

// checkDockerPaths refuses a new mount in Docker's data directory that would be an empty folder on every node that
// can run the service. old may be nil. Mounts in its present or previous spec stay allowed, so that an existing
// service can always be updated and rolled back.
func (a *API) checkDockerPaths(ctx context.Context, s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) error {
	var accepted []string
	if old != nil {
		accepted = append(dockerPaths(&old.Spec), dockerPaths(old.PreviousSpec)...)
	}
	for _, source := range dockerPaths(&spec) {
		if !slices.Contains(accepted, source) && a.allLack(ctx, eligibleNodes(s, spec), source) {
			return httpapi.Invalid("cannot mount %s: no node of this service has Docker, so the mount would be an empty directory. %s", source, dockerpath.Advice(source))
		}
	}
	return nil
}

// dockerPaths returns what a spec mounts of Docker's data directory, without templates. spec may be nil.
func dockerPaths(spec *swarm.ServiceSpec) (sources []string) {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if m.Type == mount.TypeBind && dockerpath.InData(m.Source) && !strings.Contains(m.Source, "{{") {
			sources = append(sources, path.Clean(m.Source))
		}
	}
	return sources
}

// eligibleNodes returns the ready nodes that a service's placement allows.
func eligibleNodes(s *store.Snapshot, spec swarm.ServiceSpec) (nodes []*object.Node) {
	placement := object.NewPlacement(spec.TaskTemplate.Placement)
	for n := range s.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && placement.Allows(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// allLack reports whether there is at least one node, and each says that a mount of source would be empty. A node
// that does not answer counts as having the path.
func (a *API) allLack(ctx context.Context, nodes []*object.Node, source string) bool {
	ctx, cancel := context.WithTimeout(ctx, lacksTimeout)
	defer cancel()
	self := a.Swarm.Info(ctx).NodeID
	answers := remote.Each(nodes, func(n *object.Node) (bool, error) {
		if n.ID == self {
			return a.DockerPaths.Lacks(source), nil
		}
		return remote.Get[bool](ctx, a.Nodes, n.ID, lacksPath+source, httpapi.MaxJSON)
	})
	mayHave := func(lacks remote.Answer[bool]) bool { return lacks.Err != nil || !lacks.Value }
	return len(nodes) > 0 && !slices.ContainsFunc(answers, mayHave)
}
