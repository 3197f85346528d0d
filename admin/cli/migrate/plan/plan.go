// Package plan decides how the objects of a Docker Swarm move to Skep: which services move together,
// what changes, and what cannot move. It does no I/O.
package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// StackLabel is the label that has the name of a service's stack.
const StackLabel = "com.docker.stack.namespace"

// Input is what a plan is made from.
type Input struct {
	Docker Docker
	// Skep is nil if there is no swarm of Skep to ask.
	Skep *Skep
	// Homes has the host name of the node that the user has chosen for a volume.
	Homes map[string]string
	// Leave has what the user does without: data as SERVICE:PATH, and plain containers by their names.
	Leave []string
	// Start has the services that start from their specs, although those are not what runs in Docker.
	Start []string
	// Unchecked has the stacks and services that need not answer in Skep as they do in Docker.
	Unchecked []string
	// Seen has the containers of the machines whose Docker the command has asked itself, by their IDs.
	Seen map[string][]api.SurveyedContainer
	// Targets has the host name of Skep's node for each of Docker's, in a move to other machines.
	Targets map[string]string
	// Unreached says why the command cannot work with the Docker of a machine in such a move, by its ID.
	Unreached map[string]string
}

// Docker is the state of Docker's swarm.
type Docker struct {
	Nodes    []swarm.Node
	Services []swarm.Service
	Tasks    []swarm.Task
	// Networks are those of the swarm, and the predefined ones that services name.
	Networks []network.Network
	Secrets  []swarm.Secret
	Configs  []swarm.Config
	// Legacy has the IDs of the services whose networks are in the field of API versions before 1.25.
	Legacy map[string]bool
	// Root is the manager's data directory.
	Root string
	// Manager is its ID.
	Manager string
}

// Skep is the state of Skep's swarm.
type Skep struct {
	// Machines are its nodes, by the ID of the node of Docker's that each takes over from.
	Machines map[string]Machine
	// Nodes are all that answer, also those that take over from no machine.
	Nodes []Machine
	// Silent says, by host name, why a node is not among Machines.
	Silent map[string]string
	// Services and Volumes are the names that are taken.
	Services, Volumes []string
	// Networks are those of its swarm.
	Networks []network.Network
}

// Machine is a node of Skep, with the survey of the machine that it takes over from.
type Machine struct {
	Node swarm.Node
	api.MigrateSurvey
	// Lacks has those of [Docker.BindSources] that the node is known not to have.
	Lacks []string
}

// Findings are sentences for the user.
type Findings struct {
	// Notes say what changes or stays behind, and Refusals what prevents a move.
	Notes, Refusals []string
	// Runs has a sentence for each service and plain container, and Data one for each of their mounts.
	// Each says what there is now, and what becomes of it.
	Runs, Data []string
}

func (f *Findings) note(format string, args ...any) {
	f.Notes = with(f.Notes, fmt.Sprintf(format, args...))
}

func (f *Findings) refuse(format string, args ...any) {
	f.Refusals = with(f.Refusals, fmt.Sprintf(format, args...))
}

func with(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// Plan is the whole move. Its own refusals hold for all groups.
type Plan struct {
	Findings
	Groups []Group
	// Networks, Secrets and Configs are those that are copied.
	Networks []network.Network
	Secrets  []swarm.Secret
	Configs  []swarm.Config
}

// Group is the services that must move together, because the two swarms share no networks or volumes.
type Group struct {
	Findings `json:"-"`
	// Names are those of the stacks, and of the services that are in none.
	Names    []string
	Services []Service
	Volumes  []Volume
	// Remote is set in a move to other machines.
	Remote bool
}

// Service is a service of Docker.
type Service struct {
	ID string
	// Spec is Docker's, with the names of the networks in place of their IDs.
	Spec swarm.ServiceSpec
	// Nodes has Docker's ID of the node of each running task.
	Nodes []string
	// Image is what Skep runs, once it is known.
	Image string
}

// Make returns the plan.
func Make(in Input) Plan {
	var p Plan
	p.addNodes(in)
	p.addNetworks(in)
	p.addPayloads(in)
	for _, services := range grouped(in) {
		p.Groups = append(p.Groups, newGroup(in, services))
	}
	p.addStaying(in)
	p.addContainers(in)
	p.checkOptions(in)
	return p
}

func newGroup(in Input, services []swarm.Service) (g Group) {
	g.Remote = in.remote()
	for _, s := range services {
		g.Names = with(g.Names, unit(s.Spec))
		g.Services = append(g.Services, Service{ID: s.ID, Spec: in.Docker.withNetworkNames(s.Spec), Nodes: in.Docker.nodesOf(s.ID, true)})
		g.checkService(in, s)
		g.addRunning(in, s)
	}
	slices.Sort(g.Names)
	g.addVolumes(in)
	g.checkJobs(in)
	g.checkContainers(in)
	g.checkFirewalls(in)
	g.addData(in)
	return g
}

// unit returns the name by which the user moves a service.
func unit(spec swarm.ServiceSpec) string { return cmp.Or(spec.Labels[StackLabel], spec.Name) }

func isJob(spec swarm.ServiceSpec) bool {
	return spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
}

// bonds returns the stack, networks and volumes of a service. Services that share one move together.
func bonds(in Input, spec swarm.ServiceSpec) []string {
	all := []string{"stack " + unit(spec)}
	for _, t := range spec.TaskTemplate.Networks {
		if n := in.Docker.Network(t.Target); !predefined(n) {
			all = append(all, "network "+n.Name)
		}
	}
	for _, m := range namedVolumes(spec) {
		all = append(all, "volume "+m.Source)
	}
	return all
}

// grouped divides the services that move into groups. A group is a service, and all that it is connected
// to by a chain of bonds.
func grouped(in Input) (groups [][]swarm.Service) {
	left := slices.DeleteFunc(slices.Clone(in.Docker.Services), in.Docker.stays)
	slices.SortFunc(left, byName)
	for len(left) > 0 {
		group := []swarm.Service{left[0]}
		left = left[1:]
		for i := 0; i < len(group); i++ {
			own := bonds(in, group[i].Spec)
			left = slices.DeleteFunc(left, func(s swarm.Service) bool {
				tied := overlap(own, bonds(in, s.Spec))
				if tied {
					group = append(group, s)
				}
				return tied
			})
		}
		slices.SortFunc(group, byName)
		groups = append(groups, group)
	}
	return groups
}

func byName(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Pause estimates how long the services are away if every file has changed since the last copy.
// The time that the programs take to stop and to start comes on top.
func (g *Group) Pause() time.Duration {
	fixed := 4 * time.Second
	bytesPerSecond := int64(100e6)
	if g.Remote { // a helper starts for each volume, and the network has 100 Mbit/s
		fixed += time.Duration(len(g.Volumes)) * 2 * time.Second
		bytesPerSecond = 10e6
	}
	var size int64
	for _, v := range g.Volumes {
		size += v.Size
	}
	return fixed + time.Duration(size/bytesPerSecond)*time.Second
}

// Has reports whether a service is in the group.
func (g *Group) Has(service string) bool {
	return slices.ContainsFunc(g.Services, func(s Service) bool { return s.Spec.Name == service })
}
