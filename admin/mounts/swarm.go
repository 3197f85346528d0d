package mounts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// Swarm is a snapshot of a stack and the nodes, taken before a deploy.
type Swarm struct {
	Stack string
	// Services has the stack's services by their full names, and Decided what it has stored about their mounts.
	Services map[string]swarm.ServiceSpec
	Decided  []object.MountDecision
	Nodes    []*Node
	// Volumes has all swarm volumes, and Secrets those of the stack, by name.
	Volumes map[string]Record
	Secrets map[string]swarm.Secret
	// Local says which nodes have the volumes of [NamedVolumes] as local ones.
	Local api.VolumeHolders
	// Running has the tasks whose containers run, by the full names of their services.
	Running map[string][]swarm.Task
	// Created is when the oldest of the services was, or zero.
	Created time.Time
	// Restricted is set if the deploy may neither see the nodes' paths nor write to volumes.
	Restricted bool
}

// NewSwarm returns the part of a snapshot that a manager knows without asking the nodes.
func NewSwarm(stack string, known *api.StackSwarm) *Swarm {
	s := &Swarm{Stack: stack, Services: known.Services, Decided: known.Decided.Mounts, Volumes: map[string]Record{}, Secrets: map[string]swarm.Secret{}}
	for _, n := range known.Nodes {
		s.Nodes = append(s.Nodes, &Node{ID: n.ID, Name: cmp.Or(n.Description.Hostname, n.ID), member: object.Node{Node: n}})
	}
	slices.SortFunc(s.Nodes, func(a, b *Node) int { return strings.Compare(a.ID, b.ID) })
	for _, v := range known.Volumes {
		created, _ := time.Parse(time.RFC3339, v.CreatedAt) // without a time, all files look edited
		s.Volumes[v.Name] = Record{
			Exists: true, Filled: v.Labels[labelspec.Fill] == "", Homeless: v.Status["Home"] == "",
			Labels: v.Labels, Options: v.Options, Created: created.Add(time.Second),
		}
	}
	return s
}

// Record describes a swarm volume. It is zero if there is none.
type Record struct {
	// Filled is set unless it waits for its first files, and Homeless if no node has it yet.
	Exists, Filled, Homeless bool
	Labels, Options          map[string]string
	// Created is rounded up to the next second.
	Created time.Time
}

// Takes reports whether the volume's first files are copied from a node's folder.
func (r Record) Takes() bool { return r.Labels[labelspec.From] != "" }

// key returns the path of a project that the volume stands for, such as ./data, or "".
func (r Record) key() string { return cmp.Or(r.Labels[labelspec.Folder], r.Labels[labelspec.File]) }

func (r Record) sharedByUser() bool { return r.Labels[labelspec.SharedByUser] != "" }

// Node is a node of the swarm.
type Node struct {
	ID, Name string
	// Answered is set if it has said, in Paths, which of the paths of [Probes] it has.
	Answered bool
	Paths    api.HostPaths
	// Runs has the full names of the stack's services that have a task on it.
	Runs   []string
	member object.Node
}

// Has reports whether the node is known to have a path.
func (n *Node) Has(path string) bool { return slices.Contains(n.Paths.Existing, path) }

// IsReady reports whether the node is connected.
func (n *Node) IsReady() bool { return n.member.Status.State == swarm.NodeStateReady }

// TakesTasks reports whether the node is ready and active.
func (n *Node) TakesTasks() bool {
	return n.IsReady() && n.member.Spec.Availability == swarm.NodeAvailabilityActive
}

// Suits reports whether a service of the file can run on the node. Its image has not been looked up yet, so its only
// known platform is that of the key platform, which is among its constraints.
func (n *Node) Suits(s *types.ServiceConfig) bool {
	return object.NewPlacement(&swarm.Placement{Constraints: s.Deploy.Placement.Constraints}).Allows(&n.member)
}

// Architecture returns that of the node's processor.
func (n *Node) Architecture() string { return n.member.Description.Platform.Architecture }

func names(nodes []*Node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return strings.Join(slices.Sorted(slices.Values(list)), ", ")
}

// Where returns the nodes that meet a condition.
func (s *Swarm) Where(is func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return !is(n) })
}

// NameOf returns the full name of a service of the file.
func (s *Swarm) NameOf(service *types.ServiceConfig) string { return s.Stack + "_" + service.Name }

// Container returns the container of a running service, or an empty one.
func (s *Swarm) Container(service *types.ServiceConfig) *swarm.ContainerSpec {
	return cmp.Or(s.Services[s.NameOf(service)].TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
}

// Constraints returns those of a running service.
func (s *Swarm) Constraints(service *types.ServiceConfig) []string {
	return cmp.Or(s.Services[s.NameOf(service)].TaskTemplate.Placement, &swarm.Placement{}).Constraints
}

// RunsWith reports whether a running service mounts source, which is a volume's name or a path.
func (s *Swarm) RunsWith(service *types.ServiceConfig, source string) bool {
	return slices.ContainsFunc(s.Container(service).Mounts, func(m mount.Mount) bool { return m.Source == source })
}

// runningOption returns an option that the running service's mount gives a volume.
func (s *Swarm) runningOption(service *types.ServiceConfig, volume, key string) string {
	for _, m := range s.Container(service).Mounts {
		hasDriver := m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil
		if m.Source == volume && hasDriver {
			return m.VolumeOptions.DriverConfig.Options[key]
		}
	}
	return ""
}

// Parts returns the names of the secrets in which a running service, given by its full name, has the files for a target.
func (s *Swarm) Parts(service, target string) (parts []string) {
	refs := cmp.Or(s.Services[service].TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Secrets
	for {
		next := filetree.PartTarget(plain(target), len(parts))
		i := slices.IndexFunc(refs, func(ref *swarm.SecretReference) bool { return ref.File != nil && ref.File.Name == next })
		if i < 0 {
			return parts
		}
		parts = append(parts, refs[i].SecretName)
	}
}

// LabelOf returns a label of the files in some parts. The labels are on the last secret, and not in the service's
// spec, whose change would restart it.
func (s *Swarm) LabelOf(parts []string, label string) string {
	if len(parts) == 0 {
		return ""
	}
	return s.Secrets[parts[len(parts)-1]].Spec.Labels[label]
}

// stored returns the first stored decision that meets a condition, or the zero one.
func (s *Swarm) stored(is func(object.MountDecision) bool) object.MountDecision {
	if i := slices.IndexFunc(s.Decided, is); i >= 0 {
		return s.Decided[i]
	}
	return object.MountDecision{}
}
