package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/labelspec"
	"skep/store/object"
)

// swarmFacts are what the swarm has of a stack.
type swarmFacts struct {
	// asked is set unless the project has no such mounts, or the server takes none.
	asked    bool
	nodes    []*node
	services map[string]swarm.ServiceSpec
	volumes  []swarmVolume
	ids      map[string]string // of the services
	tasks    []swarm.Task
	secrets  map[string]bool
	// local says which nodes have the named volumes as local ones.
	local api.VolumeHolders
	// upToDate is set if all nodes run a version that takes folders.
	upToDate bool
	// restricted is set if the user may neither see the nodes' paths nor write to volumes.
	restricted bool
}

type node struct {
	id, name string
	answered bool
	has      map[string]bool
	member   object.Node
}

func (n *node) takesTasks() bool {
	return n.member.Status.State == swarm.NodeStateReady && n.member.Spec.Availability == swarm.NodeAvailabilityActive
}

// suits reports whether the constraints in the file let a service run on the node.
func (n *node) suits(s *types.ServiceConfig) bool {
	constraints, err := object.ParseConstraints(s.Deploy.Placement.Constraints)
	return err == nil && object.Match(constraints, &n.member)
}

type swarmVolume struct {
	name   string
	labels map[string]string
	filled bool
}

// key returns that of the path that a volume stands for, or "".
func (v swarmVolume) key() string {
	return cmp.Or(v.labels[labelspec.Folder], v.labels[labelspec.File])
}

func (s *swarmFacts) where(is func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !is(n) })
}

// container returns the container of a running service, or an empty one.
func (s *swarmFacts) container(stack, service string) *swarm.ContainerSpec {
	return cmp.Or(s.services[stack+"_"+service].TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
}

func (s *swarmFacts) constraints(stack, service string) []string {
	return cmp.Or(s.services[stack+"_"+service].TaskTemplate.Placement, &swarm.Placement{}).Constraints
}

func (p *Plan) ofStack() client.Filters {
	return client.Filters{}.Add("label", api.StackLabel+"="+p.Name)
}

// survey asks the swarm for the stack's objects, and the nodes for its paths.
func (p *Plan) survey(ctx context.Context, levels object.FormatStatus) error {
	services, noServices := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	volumes, noVolumes := p.client.VolumeList(ctx, client.VolumeListOptions{Filters: client.Filters{}.Add("driver", object.VolumeDriver)})
	secrets, noSecrets := p.client.SecretList(ctx, client.SecretListOptions{Filters: p.ofStack()})
	nodes, noNodes := p.client.NodeList(ctx, client.NodeListOptions{})
	tasks, noTasks := p.client.TaskList(ctx, client.TaskListOptions{Filters: p.ofStack().Add("desired-state", "running")})
	if err := cmp.Or(noServices, noVolumes, noSecrets, noNodes, noTasks); err != nil {
		return err
	}
	p.swarm = swarmFacts{asked: true, services: map[string]swarm.ServiceSpec{}, ids: map[string]string{}, secrets: map[string]bool{}}
	for _, s := range services.Items {
		p.swarm.services[s.Spec.Name] = s.Spec
		p.swarm.ids[s.Spec.Name] = s.ID
	}
	for _, v := range volumes.Items {
		if v.Labels[api.StackLabel] == p.Name || slices.ContainsFunc(p.named, func(n *named) bool { return n.name == v.Name }) {
			if v.Labels[api.StackLabel] != p.Name { // its paths are those of another project
				v.Labels = nil
			}
			p.swarm.volumes = append(p.swarm.volumes, swarmVolume{v.Name, v.Labels, v.Labels[labelspec.Fill] == ""})
		}
	}
	p.swarm.tasks = tasks.Items
	for _, s := range secrets.Items {
		p.swarm.secrets[s.Spec.Name] = true
	}
	slices.SortFunc(nodes.Items, func(a, b swarm.Node) int { return strings.Compare(a.ID, b.ID) })
	p.swarm.upToDate = !slices.ContainsFunc(levels.Nodes, func(n object.NodeFormat) bool { return n.Level < api.ComposeLevel })
	p.askNodes(ctx, nodes.Items)
	return cmp.Or(ctx.Err(), p.askForHolders(ctx))
}

func (p *Plan) askForHolders(ctx context.Context) error {
	query := url.Values{}
	for _, v := range p.named {
		query.Add("name", v.name)
	}
	if len(query) == 0 || !p.Specification {
		return nil
	}
	return apiclient.Get(ctx, p.client, api.VolumeHoldersPath+"?"+query.Encode(), &p.swarm.local)
}

func (p *Plan) askNodes(ctx context.Context, nodes []swarm.Node) {
	var asking sync.WaitGroup
	request, failures := api.HostPathsRequest{Paths: p.probes()}, make([]error, len(nodes))
	for i, member := range nodes {
		n := &node{id: member.ID, name: cmp.Or(member.Description.Hostname, member.ID), has: map[string]bool{}, member: object.Node{Node: member}}
		p.swarm.nodes = append(p.swarm.nodes, n)
		if len(p.mounts)+len(p.hostPaths) == 0 {
			continue
		}
		asking.Go(func() {
			var reply api.HostPaths
			failures[i] = apiclient.Post(ctx, p.client, apiclient.Query(api.HostPathsPath, "node", n.id), request, &reply)
			n.answered = failures[i] == nil
			for _, path := range reply.Existing {
				n.has[path] = true
			}
		})
	}
	asking.Wait()
	p.swarm.restricted = slices.ContainsFunc(failures, func(err error) bool {
		refused, ok := errors.AsType[*apiclient.ServerError](err)
		return ok && refused.Status == http.StatusForbidden
	})
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}
