package plan

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/swarm"
)

// addCopy adds a volume on one machine to those that are copied. It refuses the group if the machine's
// survey shows that the copy would lack the data, or would meet other data of the name.
func (g *Group) addCopy(in Input, v Volume) {
	m, surveyed := in.Skep.machine(v.Node)
	found := m.Volumes[v.Name]
	host := in.Docker.Hostname(v.Node)
	switch {
	case !surveyed:
		// Either plan runs without Skep, or addNodes refuses the machine.
	case !found.InDocker && v.PerNode:
		return // this machine has no data of its own, so its task starts empty, as it would in Docker
	case !found.InDocker:
		g.refuse("Docker has no volume %s on %s", v.Name, host)
	case !found.Plain:
		// Its data is not in Docker's directory, and the spec does not tell Skep where else it is.
		g.refuse("volume %s was created on %s with a driver or options: put them in the stack file, and deploy it to Docker", v.Name, host)
	case found.InSkep:
		// A move never replaces a volume.
		g.refuse("Skep has a volume %s on %s already: remove it if you don't need its data", v.Name, m.Node.Description.Hostname)
	}
	if v.Shared {
		g.note("volume %s gets the option 'shared', because several tasks may write to it: they all run on %s", v.Name, cmp.Or(in.Targets[host], host))
	}
	v.Size = found.Size
	g.Volumes = append(g.Volumes, v)
}

// checkHomes refuses a service whose volumes would be on different nodes.
func (g *Group) checkHomes() {
	for i, a := range g.Volumes {
		for _, b := range g.Volumes[:i] {
			bothHaveHomes := !a.PerNode && !b.PerNode
			apart := bothHaveHomes && a.Node != b.Node
			if apart && overlap(a.Users, b.Users) {
				g.refuse("a service mounts the volumes %s and %s, which are on different nodes: choose one with --volume", b.Name, a.Name)
			}
		}
	}
}

// checkMachine refuses a group whose volumes do not fit on a machine, less what is copied already.
func (g *Group) checkMachine(m Machine) {
	var need int64
	for _, v := range g.Volumes {
		if v.Node == m.DockerNode {
			need += v.Size - m.Volumes[v.Name].Copied
		}
	}
	if need > m.Room {
		g.refuse("the volumes need %s on %s, which has disk space for only %s", units.HumanSize(float64(need)), m.Node.Description.Hostname, units.HumanSize(float64(m.Room)))
	}
}

// checkFirewalls refuses a group whose containers a firewall would cut off.
func (g *Group) checkFirewalls(in Input) {
	if !slices.ContainsFunc(g.Checked(in.Unchecked), func(s Service) bool { return !OnHostNetwork(s.Spec) }) {
		return
	}
	for _, n := range in.Docker.Nodes {
		if m, _ := in.Skep.machine(n.ID); m.Firewall != "" {
			g.refuse("on %s, Skep's %s", m.Node.Description.Hostname, m.Firewall)
			g.note("make sure that the firewall rules for Skep's containers persist after a reboot. If the firewall blocks them on purpose, move with --unchecked %s",
				strings.Join(g.Names, ","))
		}
	}
}

// Checked returns the services that are not among unchecked, neither by their names nor by their stacks.
func (g *Group) Checked(unchecked []string) []Service {
	return slices.DeleteFunc(slices.Clone(g.Services), func(s Service) bool {
		return slices.Contains(unchecked, s.Spec.Name) || slices.Contains(unchecked, unit(s.Spec))
	})
}

// OnHostNetwork reports whether a service of a group has the network of its machine.
func OnHostNetwork(spec swarm.ServiceSpec) bool {
	return slices.ContainsFunc(spec.TaskTemplate.Networks, func(t swarm.NetworkAttachmentConfig) bool { return t.Target == "host" })
}

// WritesToNewMachines reports whether a service may write to a directory that the way back leaves behind.
func (g *Group) WritesToNewMachines() bool {
	return g.Remote && slices.ContainsFunc(g.Services, func(s Service) bool { return slices.ContainsFunc(mountsOf(s.Spec), writesToMachine) })
}

// Changed names a service that Docker still has, but with another spec, or with its data or port on another node.
func (g *Group) Changed(d Docker) string {
	for _, was := range g.Services {
		i := slices.IndexFunc(d.Services, func(s swarm.Service) bool { return s.ID == was.ID })
		if i < 0 {
			continue
		}
		tied := was.tie() != "" || slices.ContainsFunc(g.Volumes, func(v Volume) bool { return slices.Contains(v.Users, was.Spec.Name) })
		elsewhere := func(node string) bool { return !slices.Contains(was.Nodes, node) }
		specChanged := !reflect.DeepEqual(clone(was.Spec), clone(d.withNetworkNames(d.Services[i].Spec)))
		// The task now writes on another machine than the one whose data is copied.
		leftItsData := tied && slices.ContainsFunc(d.nodesOf(was.ID, true), elsewhere)
		if specChanged || leftItsData {
			return was.Spec.Name
		}
	}
	return ""
}

// CheckReferences fails if Docker no longer has a network, secret or config that a service needs.
func (g *Group) CheckReferences(d Docker) error {
	for _, s := range g.Services {
		if what := d.lacks(s.Spec.TaskTemplate); what != "" {
			return fmt.Errorf("%s of service %s has been removed from Docker", what, s.Spec.Name)
		}
	}
	return nil
}

func (d Docker) lacks(task swarm.TaskSpec) string {
	for _, t := range task.Networks {
		if n := d.Network(t.Target); n.ID == "" && !predefined(n) {
			return "network " + n.Name
		}
	}
	for _, ref := range task.ContainerSpec.Secrets {
		if !slices.ContainsFunc(d.Secrets, func(o swarm.Secret) bool { return o.ID == ref.SecretID }) {
			return "secret " + ref.SecretName
		}
	}
	for _, ref := range task.ContainerSpec.Configs {
		if !slices.ContainsFunc(d.Configs, func(o swarm.Config) bool { return o.ID == ref.ConfigID }) {
			return "config " + ref.ConfigName
		}
	}
	return ""
}
