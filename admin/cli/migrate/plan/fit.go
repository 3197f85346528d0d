package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// BindSources returns the paths of machines that services mount, and that must exist there.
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

func needsPath(m mount.Mount) bool {
	isCreated := m.BindOptions != nil && m.BindOptions.CreateMountpoint
	isTemplate := strings.Contains(m.Source, "{{")
	return m.Type == mount.TypeBind && !isDockerSocket(m) && !isCreated && !isTemplate
}

// checkPaths refuses a service whose tasks could not start on the machines that take over from theirs.
func (g *Group) checkPaths(in Input, s swarm.Service) {
	for _, node := range in.Docker.nodesOf(s.ID, true) {
		machine, _ := in.Skep.machine(node)
		for _, m := range mountsOf(s.Spec) {
			if needsPath(m) && slices.Contains(machine.Lacks, m.Source) {
				g.refuse("service %s mounts %s, which %s does not have: provide it there", s.Spec.Name, m.Source, machine.Node.Description.Hostname)
			}
		}
	}
}

// noteConstraints names the constraints that the move rewrites. The stack file has them as they were.
func (g *Group) noteConstraints(in Input, spec swarm.ServiceSpec) {
	if in.Skep == nil {
		return
	}
	nodes := map[string]swarm.Node{}
	for id, m := range in.Skep.Machines {
		nodes[id] = m.Node
	}
	for _, was := range cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints {
		if now := rewritten(in.Docker, was, nodes); now != was {
			g.note("service %s gets the constraint %s in place of %s: change that in its stack file, too", spec.Name, now, was)
		}
	}
}

// checkSubnets refuses a network whose addresses another network of Skep has.
func (p *Plan) checkSubnets(in Input, n network.Network) {
	if in.Skep == nil {
		return
	}
	for _, other := range in.Skep.Networks {
		for _, own := range n.IPAM.Config {
			overlaps := slices.ContainsFunc(other.IPAM.Config, func(c network.IPAMConfig) bool { return c.Subnet.Overlaps(own.Subnet) })
			if overlaps && other.Name != n.Name {
				p.refuse("network %s needs %s, which network %s has in Skep: remove that one, and create it again with another --subnet", n.Name, own.Subnet, other.Name)
			}
		}
	}
}
