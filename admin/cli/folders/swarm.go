package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/api"
	"skep/admin/stack"
	"skep/admin/volumeview"
	"skep/store/labelspec"
	"skep/store/object"
)

// foldersLevel is the format level of a server that takes folders.
const foldersLevel = 4

// swarmFacts are what the swarm has of a stack.
type swarmFacts struct {
	// asked is set unless the project has no such mounts, or the server takes none.
	asked    bool
	nodes    []*node
	services map[string]swarm.ServiceSpec
	volumes  []swarmVolume
	secrets  map[string]bool
	// restricted is set if the user may neither see the nodes' paths nor write to volumes.
	restricted bool
}

type node struct {
	id, name string
	answered bool
	has      map[string]bool
}

type swarmVolume struct {
	name   string
	labels map[string]string
	filled bool
}

// key returns that of the path that a volume stands for, or "".
func (v swarmVolume) key() string { return cmp.Or(v.labels[folderLabel], v.labels[fileLabel]) }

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

func takesFolders(ctx context.Context, c client.APIClient) (bool, error) {
	var status object.FormatStatus
	err := api.Get(ctx, c, "/skep/format", &status)
	if errors.Is(err, api.ErrNoRoute) {
		return false, nil
	}
	return status.Highest >= foldersLevel, err
}

func (p *Plan) ofStack() client.Filters { return client.Filters{}.Add("label", stack.Label+"="+p.Name) }

// survey asks the swarm for the stack's objects, and the nodes for its paths.
func (p *Plan) survey(ctx context.Context) error {
	services, noServices := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	volumes, noVolumes := p.client.VolumeList(ctx, client.VolumeListOptions{Filters: p.ofStack()})
	secrets, noSecrets := p.client.SecretList(ctx, client.SecretListOptions{Filters: p.ofStack()})
	nodes, noNodes := p.client.NodeList(ctx, client.NodeListOptions{})
	if err := cmp.Or(noServices, noVolumes, noSecrets, noNodes); err != nil {
		return err
	}
	p.swarm = swarmFacts{asked: true, services: map[string]swarm.ServiceSpec{}, secrets: map[string]bool{}}
	for _, s := range services.Items {
		p.swarm.services[s.Spec.Name] = s.Spec
	}
	for _, v := range volumes.Items {
		if v.Driver == object.VolumeDriver {
			p.swarm.volumes = append(p.swarm.volumes, swarmVolume{v.Name, v.Labels, v.Labels[labelspec.Fill] == ""})
		}
	}
	for _, s := range secrets.Items {
		p.swarm.secrets[s.Spec.Name] = true
	}
	slices.SortFunc(nodes.Items, func(a, b swarm.Node) int { return strings.Compare(a.ID, b.ID) })
	p.askNodes(ctx, nodes.Items)
	return ctx.Err()
}

func (p *Plan) askNodes(ctx context.Context, nodes []swarm.Node) {
	var asking sync.WaitGroup
	request, failures := volumeview.PathsRequest{Paths: p.probes()}, make([]error, len(nodes))
	for i, member := range nodes {
		n := &node{id: member.ID, name: cmp.Or(member.Description.Hostname, member.ID), has: map[string]bool{}}
		p.swarm.nodes = append(p.swarm.nodes, n)
		asking.Go(func() {
			var reply volumeview.Paths
			failures[i] = api.Post(ctx, p.client, api.Query(volumeview.PathsPath, "node", n.id), request, &reply)
			n.answered = failures[i] == nil
			for _, path := range reply.Existing {
				n.has[path] = true
			}
		})
	}
	asking.Wait()
	p.swarm.restricted = slices.ContainsFunc(failures, func(err error) bool {
		refused, ok := errors.AsType[*api.ServerError](err)
		return ok && refused.Status == http.StatusForbidden
	})
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}
