package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/compose/types"
	mounttypes "github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	volumetypes "github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// The decisions of a plan do no I/O. This file collects what they need to know in advance: the stack's services,
// volumes and secrets in the swarm, and which of the mounted paths and local volumes each node has.

// swarmFacts is a snapshot of a stack in the swarm, taken before the deployment.
type swarmFacts struct {
	// asked is set if the snapshot was taken. It is skipped if neither the file nor the deployed services have
	// mounts, or if the server is too old to take folders.
	asked    bool
	nodes    []*node
	services map[string]swarm.ServiceSpec
	// records has all volumes of the swarm by name. volumes has the same ones, but with labels that name a path only
	// if it is a path of this project: see [Plan.noteVolume].
	records map[string]swarmVolume
	volumes []swarmVolume
	ids     map[string]string // of the services
	tasks   []swarm.Task
	secrets map[string]swarm.Secret
	// local says which nodes have the named volumes as local ones.
	local api.VolumeHolders
	// upToDate is set if all nodes run a version that takes folders.
	upToDate bool
	// allHaveVersions is set if all nodes have [versionsLevel], and managersShare if all managers do.
	allHaveVersions, managersShare bool
	// restricted is set if the user may neither see the nodes' paths nor write to volumes.
	restricted bool
}

// node is a node of the swarm. answered is set if it has said which of the requested paths it has.
type node struct {
	id, name string
	answered bool
	// has are the requested paths that exist on the node. Of these, files are not directories, and empty are empty
	// directories.
	has, files, empty map[string]bool
	member            object.Node
}

func (n *node) takesTasks() bool {
	return n.member.Status.State == swarm.NodeStateReady && n.member.Spec.Availability == swarm.NodeAvailabilityActive
}

// suits reports whether the constraints in the file let a service run on the node.
func (n *node) suits(s *types.ServiceConfig) bool {
	constraints, err := object.ParseConstraints(s.Deploy.Placement.Constraints)
	return err == nil && object.Match(constraints, &n.member)
}

// swarmVolume is a volume of the swarm. filled is set unless it still waits for its first files (see fill.go).
type swarmVolume struct {
	name            string
	labels, options map[string]string
	filled          bool
	// ofStack is set if a deployment of the stack has made it, and homeless if no node has it yet.
	ofStack, homeless bool
	created           time.Time
}

func (v swarmVolume) sharedByUser() bool { return v.labels[labelspec.SharedByUser] != "" }

// takes reports whether the volume's first files are copied from a node's folder (see take.go).
func (v swarmVolume) takes() bool { return v.labels[labelspec.From] != "" }

// key returns the [Plan.key] of the path that the volume stands for, such as ./data, or "".
func (v swarmVolume) key() string {
	return cmp.Or(v.labels[labelspec.Folder], v.labels[labelspec.File])
}

// where returns the nodes that meet a condition.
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

// survey fills p.swarm. It asks the manager for the stack's objects, and the nodes for the paths that they have.
func (p *Plan) survey(ctx context.Context, levels object.FormatStatus) error {
	services, servicesErr := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	hasMounts := func(s swarm.Service) bool {
		return len(cmp.Or(s.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Mounts) > 0
	}
	fileHasMounts := len(p.mounts)+len(p.hostPaths)+len(p.Config.Volumes) > 0
	if servicesErr != nil || !fileHasMounts && !slices.ContainsFunc(services.Items, hasMounts) {
		return servicesErr
	}
	volumes, volumesErr := p.client.VolumeList(ctx, client.VolumeListOptions{Filters: client.Filters{}.Add("driver", object.VolumeDriver)})
	secrets, secretsErr := p.client.SecretList(ctx, client.SecretListOptions{Filters: p.ofStack()})
	nodes, nodesErr := p.client.NodeList(ctx, client.NodeListOptions{})
	tasks, tasksErr := p.client.TaskList(ctx, client.TaskListOptions{Filters: p.ofStack().Add("desired-state", "running")})
	if err := cmp.Or(volumesErr, secretsErr, nodesErr, tasksErr); err != nil {
		return err
	}
	p.swarm = swarmFacts{asked: true, services: map[string]swarm.ServiceSpec{}, ids: map[string]string{}, secrets: map[string]swarm.Secret{}, records: map[string]swarmVolume{}}
	for _, s := range services.Items {
		p.swarm.services[s.Spec.Name] = s.Spec
		p.swarm.ids[s.Spec.Name] = s.ID
	}
	for _, v := range volumes.Items {
		p.noteVolume(v)
	}
	p.swarm.tasks = tasks.Items
	for _, s := range secrets.Items {
		p.swarm.secrets[s.Spec.Name] = s
	}
	slices.SortFunc(nodes.Items, func(a, b swarm.Node) int { return strings.Compare(a.ID, b.ID) })
	p.swarm.upToDate = !slices.ContainsFunc(levels.Nodes, func(n object.NodeFormat) bool { return n.Level < api.ComposeLevel })
	behind := slices.DeleteFunc(slices.Clone(levels.Nodes), func(n object.NodeFormat) bool { return n.Level >= versionsLevel })
	p.swarm.allHaveVersions = levels.Highest >= versionsLevel && len(behind) == 0
	p.swarm.managersShare = levels.Highest >= versionsLevel && !slices.ContainsFunc(behind, func(n object.NodeFormat) bool { return n.Role == swarm.NodeRoleManager })
	p.askNodes(ctx, nodes.Items)
	return cmp.Or(ctx.Err(), p.askForHolders(ctx))
}

// noteVolume adds a volume to the snapshot, and works out which of the project's paths it stands for, if any.
func (p *Plan) noteVolume(v volumetypes.Volume) {
	created, _ := time.Parse(time.RFC3339, v.CreatedAt) // without a time, all files look edited
	record := swarmVolume{
		name: v.Name, labels: v.Labels, options: v.Options, filled: v.Labels[labelspec.Fill] == "",
		ofStack: v.Labels[api.StackLabel] == p.Name, homeless: v.Status["Home"] == "", created: created.Add(time.Second),
	}
	p.swarm.records[v.Name] = record
	if record.ofStack && record.key() != "" {
		p.swarm.volumes = append(p.swarm.volumes, record)
		return
	}
	// Any path in the labels belongs to another project, so they are dropped. A restored volume has no
	// labels, yet may stand for a path of this project: we recognise it by its name, and rebuild them.
	record.labels = nil
	if i := slices.IndexFunc(p.mounts, func(m *mount) bool { return volumeName(p.Name, p.key(m.source)) == v.Name }); i >= 0 {
		m := p.mounts[i]
		mountedAsFile := slices.ContainsFunc(p.formerMounts(m.service), func(deployed mounttypes.Mount) bool {
			return release.PlaceOf(deployed) == release.Place{Volume: v.Name, Path: filepath.Base(m.source)} && deployed.Target == m.target
		})
		isLocalFile := m.here.exists && !m.here.dir
		record.labels = p.labels(&volume{source: m.source, file: isLocalFile || mountedAsFile})
	}
	p.swarm.volumes = append(p.swarm.volumes, record)
}

// askHome asks a volume's home, the node that has its data, to compare the volume with a local folder.
func (p *Plan) askHome(ctx context.Context, volume string, q filetree.Question) (state filetree.State, _ error) {
	if p.swarm.restricted {
		return state, errors.New("that is for admins")
	}
	err := apiclient.Post(ctx, p.client, apiclient.Query(api.VolumeComparePath, "volume", volume), q, &state)
	if errors.Is(err, apiclient.ErrNoRoute) {
		err = errors.New("it or the server runs an earlier version")
	}
	return state, err
}

// askForHolders finds the nodes that have a local volume with the name of one of the file's named volumes.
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

// askNodes asks all nodes at once which of the mounted paths they have. A node that does not answer is only marked
// as such. If a request is forbidden, the user is not an admin, and the plan is restricted.
func (p *Plan) askNodes(ctx context.Context, nodes []swarm.Node) {
	var asking sync.WaitGroup
	request := api.HostPathsRequest{Paths: p.probes()}
	failures := make([]error, len(nodes))
	needed := len(p.mounts)+len(p.hostPaths)+len(p.changedBinds()) > 0
	for i, member := range nodes {
		n := &node{id: member.ID, name: cmp.Or(member.Description.Hostname, member.ID), member: object.Node{Node: member}}
		p.swarm.nodes = append(p.swarm.nodes, n)
		if !needed {
			continue
		}
		asking.Go(func() {
			var reply api.HostPaths
			failures[i] = apiclient.Post(ctx, p.client, apiclient.Query(api.HostPathsPath, "node", n.id), request, &reply)
			n.answered = failures[i] == nil
			n.has, n.files, n.empty = setOf(reply.Existing), setOf(reply.Files), setOf(reply.Empty)
		})
	}
	asking.Wait()
	p.swarm.restricted = slices.ContainsFunc(failures, func(err error) bool {
		refused, ok := errors.AsType[*apiclient.ServerError](err)
		return ok && refused.Status == http.StatusForbidden
	})
}

func setOf(items []string) map[string]bool {
	set := map[string]bool{}
	for _, item := range items {
		set[item] = true
	}
	return set
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}
