package folders

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	mounttypes "github.com/moby/moby/api/types/mount"

	"skep/admin/compose"
	"skep/store/labelspec"
)

// named is a volume that the file defines with the default driver, or as external.
//
// On one machine such a volume is always where its containers are. In a swarm a local volume is not,
// and a task that leaves its node starts with an empty one. So a new volume is created as one of the
// swarm before the services are: its name then means that volume, and their specs need no change.
type named struct {
	// key is the volume's key in the Compose file, and name its name in the swarm.
	key, name string
	config    types.VolumeConfig
	users     []*types.ServiceConfig
	// ofSwarm is set if it is a volume of the swarm after the deployment. Otherwise it is local, and holders are the
	// nodes that already have a local volume of that name.
	ofSwarm bool
	holders []*node
	// exists is set if the swarm already has the volume. unfinished is set if its tasks wait for [Plan.Fill],
	// because the volume's node can be chosen only when all services are deployed.
	exists, unfinished bool
}

// findNamed lists the named volumes that services mount, and that have neither a driver nor options.
func (p *Plan) findNamed() {
	for _, key := range slices.Sorted(maps.Keys(p.Config.Volumes)) {
		c := p.Config.Volumes[key]
		v := &named{key: key, name: cmp.Or(c.Name, p.Name+"_"+key), config: c}
		for i := range p.Config.Services {
			s := &p.Config.Services[i]
			if slices.ContainsFunc(s.Volumes, func(m types.ServiceVolumeConfig) bool { return m.Type == "volume" && m.Source == key }) {
				v.users = append(v.users, s)
			}
		}
		// Many projects write "driver: local" without meaning to ask for anything.
		byDefault := c.Driver == "" || c.Driver == "local" && p.Specification
		if byDefault && len(c.DriverOpts) == 0 && len(v.users) > 0 && !strings.Contains(v.name, "{{") {
			p.named = append(p.named, v)
		}
	}
}

// decideNamed decides which named volumes are volumes of the swarm. The others stay local. It does no I/O.
func (p *Plan) decideNamed() error {
	for _, v := range p.named {
		v.holders = p.swarm.where(func(n *node) bool { return slices.Contains(p.swarm.local.Nodes[v.name], n.id) })
		i := slices.IndexFunc(p.swarm.volumes, func(o swarmVolume) bool { return o.name == v.name })
		switch {
		case i >= 0:
			record := p.swarm.volumes[i]
			v.ofSwarm, v.exists = true, true
			// The volume of a project's path, which has a key, waits for its files instead.
			v.unfinished = !record.filled && record.key() == ""
		case !p.Specification: // a plain stack file keeps Docker's behaviour
		case len(v.holders) > 0, p.mountsAlready(v): // a local volume may have data, which a new one would hide
		case v.config.External.External:
			return p.noExternal(v)
		case v.config.Labels[labelspec.Local] == "true": // the user wants it local
		default:
			v.ofSwarm = p.swarm.upToDate && v.belongsOnOneNode()
		}
	}
	// A volume of the swarm is on one node, so a new one stays local if its services cannot share a node.
	// All are checked before any is changed, because the check reads ofSwarm of the other volumes.
	var apart []*named
	for _, v := range p.named {
		if v.ofSwarm && !v.exists && !p.fitOneNode(p.linked(v)) {
			apart = append(apart, v)
		}
	}
	for _, v := range p.named {
		if !v.exists {
			v.ofSwarm = v.ofSwarm && !slices.Contains(apart, v)
			v.unfinished = v.ofSwarm
		}
	}
	return nil
}

// belongsOnOneNode reports whether the tasks that mount a volume must see the same files. The replicas of
// a service may be meant to have a volume on each node, but a volume that several services mount is how
// they exchange files. A service that asks for several nodes gets them.
func (v *named) belongsOnOneNode() bool {
	spreads := func(s *types.ServiceConfig) bool {
		d := s.Deploy
		limited := d.Placement.MaxReplicas > 0 && d.Replicas != nil && *d.Replicas > d.Placement.MaxReplicas
		return strings.HasPrefix(d.Mode, "global") || limited
	}
	if len(v.users) == 1 {
		return compose.HasOneTask(v.users[0])
	}
	return !slices.ContainsFunc(v.users, spreads)
}

// noExternal returns the error for an external volume that was not found.
func (p *Plan) noExternal(v *named) error {
	err := fmt.Errorf("the external volume %s does not exist: create it with skep volume create -d skep %[1]s", v.name)
	if silent := p.swarm.where(func(n *node) bool { return slices.Contains(p.swarm.local.Unheard, n.id) }); len(silent) > 0 {
		return fmt.Errorf("%w, unless it is on %s, which did not answer", err, names(silent))
	}
	return err
}

// mountsAlready reports whether a service of the stack runs with a volume of that name.
func (p *Plan) mountsAlready(v *named) bool {
	return slices.ContainsFunc(v.users, func(s *types.ServiceConfig) bool { return p.runsWith(s.Name, v.name) })
}

// runsWith reports whether the deployed service mounts source, which is a volume's name or a path.
func (p *Plan) runsWith(service, source string) bool {
	return slices.ContainsFunc(p.swarm.container(p.Name, service).Mounts, func(m mounttypes.Mount) bool { return m.Source == source })
}

// linked returns the services that have to run on the node of a volume: its users, those that share
// another volume of the swarm with one of them, and so on.
func (p *Plan) linked(v *named) []*types.ServiceConfig {
	services := slices.Clone(v.users)
	for i := 0; i < len(services); i++ {
		for _, o := range p.named {
			if o.ofSwarm && slices.Contains(o.users, services[i]) {
				services = append(services, slices.DeleteFunc(slices.Clone(o.users), func(s *types.ServiceConfig) bool { return slices.Contains(services, s) })...)
			}
		}
	}
	return services
}

// fitOneNode reports whether there is a node on which all the services may run. It is true for a single service,
// which cannot conflict with another.
func (p *Plan) fitOneNode(services []*types.ServiceConfig) bool {
	return len(services) == 1 || slices.ContainsFunc(p.swarm.nodes, func(n *node) bool {
		return !slices.ContainsFunc(services, func(s *types.ServiceConfig) bool {
			return !n.suits(s) || slices.ContainsFunc(p.ties(s), func(t tie) bool { return t.excludes(n) })
		})
	})
}

// needsHolder reports whether a service must run on a node that already has the local volume, because it would miss
// its data elsewhere. The replicas of a service are meant to have one volume each, unless it is external.
func (v *named) needsHolder(s *types.ServiceConfig) bool {
	// A service whose own constraints rule out the data is meant to start without it.
	reachable := slices.ContainsFunc(v.holders, func(n *node) bool { return n.suits(s) })
	return !v.ofSwarm && reachable && slices.Contains(v.users, s) && (v.config.External.External || compose.HasOneTask(s))
}

// outcome tells the user what the volume becomes.
func (v *named) outcome() string {
	switch {
	case v.ofSwarm && slices.ContainsFunc(v.users, func(s *types.ServiceConfig) bool { return !compose.HasOneTask(s) }):
		return "is a volume of the swarm, so all replicas run on its node and share its files"
	case v.ofSwarm && v.exists:
		return "is a volume of the swarm"
	case v.ofSwarm:
		return "is a new volume of the swarm"
	case len(v.holders) == 1:
		return fmt.Sprintf("is a local volume of %s, which moves with its tasks only after skep volume adopt %s --node %[1]s", v.holders[0].name, v.name)
	}
	return "is a local volume of each node that runs its tasks"
}
