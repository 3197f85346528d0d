package scheduler

import (
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/bindpaths"
	"skep/store/homes"
	"skep/store/object"
)

// Resources is what a node has or a task reserves.
type Resources struct {
	CPU, Memory int64
	// Generic counts the generic resources of each kind, under a key without a name. A
	// named one counts 1 there, and 1 under its name.
	Generic map[swarm.NamedGenericResource]int64
}

// Have returns the resources of a node's description or of a reservation.
func Have(r *swarm.Resources) Resources {
	if r == nil {
		return Resources{}
	}
	out := Resources{CPU: r.NanoCPUs, Memory: r.MemoryBytes}
	if len(r.GenericResources) > 0 {
		out.Generic = map[swarm.NamedGenericResource]int64{}
	}
	for _, g := range r.GenericResources {
		switch count, name := g.DiscreteResourceSpec, g.NamedResourceSpec; {
		case count != nil:
			out.Generic[swarm.NamedGenericResource{Kind: count.Kind}] += count.Value
		case name != nil:
			out.Generic[swarm.NamedGenericResource{Kind: name.Kind}]++
			out.Generic[*name]++
		}
	}
	return out
}

// Reserved returns what a task of this spec reserves on its node.
func Reserved(s *swarm.TaskSpec) Resources {
	if s.Resources == nil {
		return Resources{}
	}
	return Have(s.Resources.Reservations)
}

// Fits reports whether want is available.
func (r *Resources) Fits(want *Resources) bool {
	// Only requested resources are compared, since a node may be overcommitted.
	if (want.CPU > 0 && want.CPU > r.CPU) || (want.Memory > 0 && want.Memory > r.Memory) {
		return false
	}
	for kind, n := range want.Generic {
		if n > r.Generic[kind] {
			return false
		}
	}
	return true
}

// Take subtracts n times want.
func (r *Resources) Take(want *Resources, n int64) {
	r.CPU -= n * want.CPU
	r.Memory -= n * want.Memory
	for kind, v := range want.Generic {
		if r.Generic == nil {
			r.Generic = map[swarm.NamedGenericResource]int64{}
		}
		r.Generic[kind] -= n * v
	}
}

// group identifies the tasks of one revision, which have the same demand.
type group struct {
	service string
	version uint64
}

type hostPort struct {
	protocol network.IPProtocol
	port     uint32
}

// demand is what the tasks of a group need of a node.
type demand struct {
	reserved    Resources
	devices     deviceDemand
	ports       []hostPort
	placement   object.Placement
	maxReplicas int
	plugins     []swarm.PluginDescription
	cluster     bool // asks for cluster volumes
	local       bool // mounts volumes or directories that keep data on the node
	mounts      bool // mounts volumes, which may be the swarm's
	descriptors []string
	format      object.Format // the level that a node needs to decode the revision
	// image is that of the revision, and repository its name in full, without tag and digest.
	image, repository string
	// paths are the sources of a project's bind mounts. mayLackPaths is set if their nodes are not stored.
	paths        bindpaths.Paths
	mayLackPaths func(*object.Node) bool
	// active counts on each node the tasks of the whole service that are to run.
	active map[*candidateNode]int
}

func newDemand(rev *object.Revision) *demand {
	d := &demand{}
	if rev == nil {
		return d
	}
	d.reserved = Reserved(&rev.Spec)
	d.devices = devicesOf(rev)
	d.format = object.Needs(rev)
	d.image, d.repository = imageOf(rev)
	d.local = homes.MountsData(&rev.Spec)
	d.placement = object.NewPlacement(rev.Spec.Placement)
	if p := rev.Spec.Placement; p != nil {
		d.maxReplicas = int(min(p.MaxReplicas, 1<<30))
		for _, pref := range p.Preferences {
			if pref.Spread != nil {
				d.descriptors = append(d.descriptors, pref.Spread.SpreadDescriptor)
			}
		}
	}
	if e := rev.Endpoint; e != nil {
		for _, p := range e.Ports {
			if p.PublishMode == swarm.PortConfigPublishModeHost && p.PublishedPort != 0 {
				proto := p.Protocol
				if proto == "" {
					proto = network.TCP
				}
				d.ports = append(d.ports, hostPort{proto, p.PublishedPort})
			}
		}
	}
	if l := rev.Spec.LogDriver; l != nil && l.Name != "" && l.Name != "none" {
		d.plugins = append(d.plugins, swarm.PluginDescription{Type: "Log", Name: l.Name})
	}
	if c := rev.Spec.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			d.cluster = d.cluster || m.Type == mount.TypeCluster
			d.mounts = d.mounts || m.Type == mount.TypeVolume
			if m.Type == mount.TypeVolume && m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil {
				if name := m.VolumeOptions.DriverConfig.Name; name != "" && name != "local" && name != object.VolumeDriver {
					d.plugins = append(d.plugins, swarm.PluginDescription{Type: "Volume", Name: name})
				}
			}
		}
	}
	return d
}

// hasPlugins reports whether a node has the plugins in want. A node that reports no log
// drivers at all is assumed to have all.
func hasPlugins(n *object.Node, want []swarm.PluginDescription) bool {
	have := n.Description.Engine.Plugins
	for _, w := range want {
		if w.Type == "Log" && !slices.ContainsFunc(have, func(p swarm.PluginDescription) bool { return p.Type == "Log" }) {
			continue
		}
		if !slices.ContainsFunc(have, func(p swarm.PluginDescription) bool {
			return p.Type == w.Type && (p.Name == w.Name || p.Name == w.Name+":latest")
		}) {
			return false
		}
	}
	return true
}
