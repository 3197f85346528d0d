package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// A service that runs in Docker may not fit into Skep's swarm as it is: a new machine may lack a path that it
// mounts, its constraints may name Docker's nodes, or its subnet may be taken. This file finds such cases while the
// plan is made, before any service is stopped.

// BindSources returns the sources of the services' bind mounts that must exist on a machine for a task to start.
func (d Docker) BindSources() (paths []string) {
	for _, s := range d.Services {
		for _, m := range mountsOf(s.Spec) {
			if needsPath(m) {
				paths = with(paths, m.Source)
			}
		}
	}
	return paths
}

// needsPath reports whether m is a bind mount whose source must exist, and can be checked in advance.
func needsPath(m mount.Mount) bool {
	isCreated := m.BindOptions != nil && m.BindOptions.CreateMountpoint
	isTemplate := strings.Contains(m.Source, "{{")
	return m.Type == mount.TypeBind && !isDockerSocket(m) && !isCreated && !isTemplate
}

// checkPaths refuses a service if a machine that takes over one of its running tasks lacks a path that it mounts.
func (g *Group) checkPaths(in Input, s swarm.Service) {
	for _, node := range in.Docker.nodesOf(s.ID, true) {
		machine, _ := in.Skep.machine(node)
		for _, m := range mountsOf(s.Spec) {
			if needsPath(m) && slices.Contains(machine.Lacks, m.Source) {
				g.refuse("service %s mounts %s, which %s does not have: create that path there", s.Spec.Name, m.Source, machine.Node.Description.Hostname)
			}
		}
	}
}

// noteConstraints adds a note for each placement constraint that the move rewrites for Skep's nodes. The user's
// stack file still has the former one, and the next deployment would bring it back.
func (g *Group) noteConstraints(in Input, spec swarm.ServiceSpec) {
	if in.Skep == nil {
		return
	}
	nodes := map[string]swarm.Node{}
	for id, m := range in.Skep.Machines {
		nodes[id] = m.Node
	}
	for _, original := range cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints {
		if changed := rewritten(in.Docker, original, nodes); changed != original {
			g.note("service %s gets the constraint %s in place of %s: change that in its stack file, too", spec.Name, changed, original)
		}
	}
}

// checkSubnets refuses a network of Docker whose subnet overlaps that of a differently named network in Skep.
func (p *Plan) checkSubnets(in Input, n network.Network) {
	if in.Skep == nil {
		return
	}
	for _, other := range in.Skep.Networks {
		for _, own := range n.IPAM.Config {
			overlaps := slices.ContainsFunc(other.IPAM.Config, func(c network.IPAMConfig) bool { return c.Subnet.Overlaps(own.Subnet) })
			if overlaps && other.Name != n.Name {
				p.refuse("network %s needs the subnet %s, which overlaps network %s in Skep: remove the network in Skep, and create it again with another --subnet", n.Name, own.Subnet, other.Name)
			}
		}
	}
}
