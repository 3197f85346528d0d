package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Network returns the network with an ID or name. An unknown one has only that name.
func (d Docker) Network(ref string) network.Network {
	for _, n := range d.Networks {
		if n.ID == ref || n.Name == ref {
			return n
		}
	}
	return network.Network{Name: ref}
}

// Hostname returns the name of a node.
func (d Docker) Hostname(id string) string {
	for _, n := range d.Nodes {
		if n.ID == id {
			return n.Description.Hostname
		}
	}
	return id
}

func (d Docker) hasNode(id string) bool {
	return slices.ContainsFunc(d.Nodes, func(n swarm.Node) bool { return n.ID == id })
}

// hostnames returns the names of nodes for a sentence, each once.
func (d Docker) hostnames(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, d.Hostname(id))
	}
	return strings.Join(distinct(names, nil), ", ")
}

// nodesOf returns the node of each running task of a service. Unless onlyRunning is set, it includes
// the tasks that have ever had a container, and so may have left data.
func (d Docker) nodesOf(service string, onlyRunning bool) (nodes []string) {
	for _, t := range d.Tasks {
		ran := t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
		counts := t.Status.State == swarm.TaskStateRunning || ran && !onlyRunning
		if t.ServiceID == service && counts {
			nodes = append(nodes, t.NodeID)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// addNodes refuses the move unless each of Docker's machines is ready, and has a node to take over from it.
func (p *Plan) addNodes(in Input) {
	for _, n := range in.Docker.Nodes {
		name := n.Description.Hostname
		if n.Status.State != swarm.NodeStateReady {
			p.refuse("node %s is %s in Docker, and may still run containers: bring it back, or remove it with 'docker node rm'", name, n.Status.State)
		}
		if n.Description.Platform.OS == "windows" {
			p.refuse("node %s runs Windows, and Skep's nodes run Linux", name)
		}
		m, found := in.Skep.machine(n.ID)
		if in.remote() {
			p.checkTarget(in, n)
		} else if in.Skep != nil && !found {
			p.refuse("no Skep node runs on the machine %s%s", name, in.Skep.reason(name))
		}
		p.compareNode(n, m.Node, found)
	}
}

func (s *Skep) machine(id string) (Machine, bool) {
	if s == nil {
		return Machine{}, false
	}
	m, ok := s.Machines[id]
	return m, ok
}

func (s *Skep) reason(name string) string {
	if why, ok := s.Silent[name]; ok {
		return " (Skep's node " + name + ": " + why + ")"
	}
	return ": install Skep there, and join its swarm, or move to other machines with --node " + name + "=NODE"
}

func (p *Plan) compareNode(old, now swarm.Node, found bool) {
	name := old.Description.Hostname
	for _, key := range sortedKeys(old.Description.Engine.Labels) {
		if value := old.Description.Engine.Labels[key]; now.Description.Engine.Labels[key] != value {
			p.note("node %s has the engine label %s=%s: add it to swarm.labels in the node file", name, key, value)
		}
	}
	if len(old.Description.Resources.GenericResources) > len(now.Description.Resources.GenericResources) {
		p.note("node %s has generic resources: add them to the node file", name)
	}
	if found && old.Spec.Role != now.Spec.Role {
		p.note("node %s is a %s in Docker and a %s in Skep, which affects constraints on node.role", name, old.Spec.Role, now.Spec.Role)
	}
}

func predefined(n network.Network) bool { return object.Predefined(n.Name) }

// Options returns the options that a network has in Skep, which numbers its networks itself.
func Options(n network.Network) map[string]string {
	options := maps.Clone(n.Options)
	delete(options, "com.docker.network.driver.overlay.vxlanid_list")
	return options
}

// checkNetwork returns why a network cannot be copied.
func checkNetwork(n network.Network) error {
	switch {
	case n.Driver == "":
		return errors.New("it was not found")
	case n.Driver != "overlay":
		return fmt.Errorf("it has the driver %s, and only overlay networks are copied", n.Driver)
	case n.IPAM.Driver != "" && n.IPAM.Driver != "default":
		return fmt.Errorf("it has the IPAM plugin %s", n.IPAM.Driver)
	}
	o := &object.Network{}
	o.Spec = swarm.NetworkSpec{
		Annotations:         swarm.Annotations{Name: n.Name, Labels: n.Labels},
		DriverConfiguration: &swarm.Driver{Name: n.Driver, Options: Options(n)},
	}
	return object.ValidateNetwork(o)
}

func (p *Plan) addNetworks(in Input) {
	for _, n := range in.Docker.Networks {
		if n.Ingress || predefined(n) {
			continue
		}
		if err := checkNetwork(n); err != nil {
			p.note("network %s stays in Docker: %v", n.Name, err)
			continue
		}
		p.checkSubnets(in, n)
		p.Networks = append(p.Networks, n)
	}
}

func (p *Plan) addPayloads(in Input) {
	p.Configs = in.Docker.Configs
	for _, s := range in.Docker.Secrets {
		if s.Spec.Driver != nil {
			p.note("secret %s stays in Docker: it has the driver %s", s.Spec.Name, s.Spec.Driver.Name)
			continue
		}
		p.Secrets = append(p.Secrets, s)
	}
}
