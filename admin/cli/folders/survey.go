package folders

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/object"
)

// lookAtCheckout describes the paths that a project mounts.
func lookAtCheckout(in *mounts.Input) (err error) {
	in.Checkout.Entries = map[string]mounts.Entry{}
	for _, source := range in.Checkout.Sources(in.Project) {
		if in.Checkout.Entries[source], err = look(source); err != nil {
			return err
		}
	}
	return nil
}

func ofStack(name string) client.Filters {
	return client.Filters{}.Add("label", api.StackLabel+"="+name)
}

// survey sets in.Swarm. It asks the manager for the stack's objects, and the nodes for their paths and local volumes.
func survey(ctx context.Context, c client.APIClient, in *mounts.Input, known api.StackSwarm) error {
	stack := in.Project.Name
	hasMounts := slices.ContainsFunc(in.Project.Config.Services, func(s types.ServiceConfig) bool { return len(s.Volumes) > 0 })
	for _, spec := range known.Services {
		hasMounts = hasMounts || len(object.MountsOf(&spec.TaskTemplate)) > 0
	}
	if !hasMounts {
		in.Swarm = mounts.NewSwarm(stack, &known)
		return nil
	}
	volumes, volumesErr := c.VolumeList(ctx, client.VolumeListOptions{Filters: client.Filters{}.Add("driver", object.VolumeDriver)})
	secrets, secretsErr := c.SecretList(ctx, client.SecretListOptions{Filters: ofStack(stack)})
	nodes, nodesErr := c.NodeList(ctx, client.NodeListOptions{})
	if err := cmp.Or(volumesErr, secretsErr, nodesErr); err != nil {
		return err
	}
	known.Nodes, known.Volumes = nodes.Items, volumes.Items
	in.Swarm = mounts.NewSwarm(stack, &known)
	for _, s := range secrets.Items {
		in.Swarm.Secrets[s.Spec.Name] = s
	}
	if paths := mounts.Probes(*in); len(paths) > 0 {
		askNodes(ctx, c, in.Swarm, paths)
		if err := findTasks(ctx, c, in.Swarm); err != nil {
			return err
		}
	}
	if names := mounts.NamedVolumes(in.Project); len(names) > 0 {
		return apiclient.Get(ctx, c, api.VolumeHoldersPath+"?"+url.Values{"name": names}.Encode(), &in.Swarm.Local)
	}
	return nil
}

// askNodes asks all nodes at once which of the paths they have. A node that does not answer is only marked as such.
// If a request is forbidden, the user is not an admin.
func askNodes(ctx context.Context, c client.APIClient, s *mounts.Swarm, paths []string) {
	var asking sync.WaitGroup
	failures := make([]error, len(s.Nodes))
	for i, n := range s.Nodes {
		asking.Go(func() {
			failures[i] = apiclient.Post(ctx, c, apiclient.Query(api.HostPathsPath, "node", n.ID), api.HostPathsRequest{Paths: paths}, &n.Paths)
			n.Answered = failures[i] == nil
		})
	}
	asking.Wait()
	s.Restricted = slices.ContainsFunc(failures, func(err error) bool { return apiclient.HasStatus(err, http.StatusForbidden) })
}

// findTasks notes which of the stack's services each node runs, and when the first was created.
func findTasks(ctx context.Context, c client.APIClient, s *mounts.Swarm) error {
	services, servicesErr := c.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(s.Stack)})
	// Unlike Docker's list, this one has a task that is kept on a node that is down as running. It may still have old code.
	tasks, tasksErr := apiclient.Tasks(ctx, c, ofStack(s.Stack).Add("desired-state", "running"))
	names, onNode := map[string]string{}, map[string][]string{}
	for _, service := range services.Items {
		names[service.ID] = service.Spec.Name
		if s.Created.IsZero() || service.CreatedAt.Before(s.Created) {
			s.Created = service.CreatedAt
		}
	}
	s.Running = map[string][]swarm.Task{}
	for _, t := range tasks {
		name := names[t.ServiceID]
		onNode[t.NodeID] = append(onNode[t.NodeID], name)
		if t.Status.State == swarm.TaskStateRunning && t.Status.ContainerStatus != nil && t.Spec.ContainerSpec != nil {
			s.Running[name] = append(s.Running[name], t.Task)
		}
	}
	for _, n := range s.Nodes {
		n.Runs = onNode[n.ID]
	}
	return cmp.Or(servicesErr, tasksErr)
}

// asker asks the home of a volume how its files compare with a folder.
type asker func(ctx context.Context, volume string, q filetree.Question) (filetree.State, error)

func homeAsker(c client.APIClient, s *mounts.Swarm) asker {
	return func(ctx context.Context, volume string, q filetree.Question) (state filetree.State, _ error) {
		switch {
		case s.Volumes[volume].Homeless:
			return filetree.State{Version: filetree.Version(nil)}, nil
		case s.Restricted:
			return askAsOperator(ctx, c, s, api.FolderComparison{Volume: volume, Question: q})
		}
		err := apiclient.Post(ctx, c, apiclient.Query(api.VolumeComparePath, "volume", volume), q, &state)
		return state, err
	}
}

// askAsOperator has the manager compare a folder, for a user who may not ask the node.
func askAsOperator(ctx context.Context, c client.APIClient, s *mounts.Swarm, req api.FolderComparison) (state filetree.State, _ error) {
	err := apiclient.Post(ctx, c, "/skep/stacks/"+url.PathEscape(s.Stack)+"/compare", req, &state)
	return state, err
}

func (ask asker) content(ctx context.Context, volume string) mounts.Content {
	switch state, err := ask(ctx, volume, filetree.Question{}); {
	case err == nil && state.Version == filetree.Version(nil):
		return mounts.HasNothing
	case err == nil && state.Unwritten():
		return mounts.HasSentFiles
	}
	return mounts.HasData
}
