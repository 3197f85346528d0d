package stackcmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/store/object"
)

// remoteStack reads a stack through the API, in the form in which [release.Runner] judges its services.
type remoteStack struct {
	client client.APIClient
	name   string
	// networks caches the names of networks by their IDs.
	networks map[string]string
}

func newRemoteStack(c client.APIClient, name string) *remoteStack {
	return &remoteStack{client: c, name: name, networks: map[string]string{}}
}

// look returns the stack's services and tasks, and the swarm's nodes. It is a [release.Look].
func (s *remoteStack) look(ctx context.Context) (now release.State, _ error) {
	services, err := s.client.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(s.name)})
	if err != nil || len(services.Items) == 0 {
		return now, err
	}
	tasks, tasksErr := apiclient.Tasks(ctx, s.client, ofStack(s.name))
	current, currentErr := s.client.TaskList(ctx, client.TaskListOptions{Filters: ofStack(s.name).Add("_up-to-date", "true")})
	nodes, nodesErr := s.client.NodeList(ctx, client.NodeListOptions{})
	if err = cmp.Or(tasksErr, currentErr, nodesErr); err != nil {
		return now, err
	}
	upToDate := map[string]bool{}
	for _, t := range current.Items {
		upToDate[t.ID] = true
	}
	for _, t := range tasks {
		now.Tasks = append(now.Tasks, release.Task{Task: t, UpToDate: upToDate[t.ID]})
	}
	now.Services, now.Nodes = services.Items, nodes.Items
	// A global service has no task on a node that lacks the path of a bind mount.
	if slices.ContainsFunc(now.Services, func(service swarm.Service) bool { return object.IsGlobal(service.Spec.Mode) }) {
		var decided object.Decisions
		_ = apiclient.Get(ctx, s.client, route(s.name, "decisions"), &decided) // without them, such a node only seems to lack its task
		now.Mounts = decided.Mounts
	}
	for i := range now.Services {
		if now.Services[i].Spec, err = s.nameNetworks(ctx, now.Services[i].Spec); err != nil {
			return now, err
		}
	}
	return now, nil
}

// nameNetworks replaces the network IDs in a spec with names. The server stores IDs, but the specs from a Compose
// file, with which this one is compared, have names.
func (s *remoteStack) nameNetworks(ctx context.Context, spec swarm.ServiceSpec) (_ swarm.ServiceSpec, err error) {
	for _, n := range spec.TaskTemplate.Networks {
		if _, isKnown := s.networks[n.Target]; isKnown || object.Predefined(n.Target) {
			continue
		}
		found, err := s.client.NetworkInspect(ctx, n.Target, client.NetworkInspectOptions{})
		if err != nil && !errdefs.IsNotFound(err) {
			return spec, err
		}
		s.networks[n.Target] = found.Network.Name
	}
	return api.NameNetworks(spec, func(id string) string { return s.networks[id] }), nil
}
