package mounts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/object"
)

// Named is a volume that the file defines with the default driver, or as external.
//
// On one machine such a volume is always where its containers are. In a swarm a local volume is not,
// and a task that leaves its node starts with an empty one. So a new volume is created as one of the
// swarm before the services are: its name then means that volume, and their specs need no change.
type Named struct {
	Record
	// Name is the volume's name in the swarm, and key its key in the Compose file.
	Name, key string
	config    types.VolumeConfig
	users     []*types.ServiceConfig
	As        object.MountKind
	// holders are the nodes that already have a local volume of that name.
	holders []*Node
	// ofProject is false in a Swarm stack file, whose services get no constraints that Docker's client would not send.
	ofProject bool
}

// NamedVolumes returns the volumes of which [Decide] has to know whether nodes have them as local ones.
func NamedVolumes(p *compose.Project) (names []string) {
	for _, v := range findNamed(p) {
		names = append(names, v.Name)
	}
	return names
}

// findNamed lists the named volumes that services mount, and that have neither a driver nor options.
func findNamed(p *compose.Project) (list []*Named) {
	for _, key := range slices.Sorted(maps.Keys(p.Config.Volumes)) {
		c := p.Config.Volumes[key]
		v := &Named{key: key, Name: cmp.Or(c.Name, p.Name+"_"+key), config: c, ofProject: p.Specification}
		v.users = slices.DeleteFunc(services(p), func(s *types.ServiceConfig) bool { return !slices.ContainsFunc(s.Volumes, v.isMountedBy) })
		// Many projects write "driver: local" without meaning to ask for anything.
		byDefault := c.Driver == "" || c.Driver == "local" && p.Specification
		isPlain := byDefault && len(c.DriverOpts) == 0
		isTemplate := strings.Contains(v.Name, "{{")
		isMounted := len(v.users) > 0
		if isPlain && isMounted && !isTemplate {
			list = append(list, v)
		}
	}
	return list
}

func (v *Named) isMountedBy(m types.ServiceVolumeConfig) bool {
	return m.Type == "volume" && m.Source == v.key
}

// decideNamed decides the named volumes, given the plan for all other mounts.
func decideNamed(in Input, p Plan) ([]*Named, error) {
	s := in.Swarm
	p.Named = findNamed(in.Project)
	facts := make([]namedFacts, len(p.Named))
	for i, v := range p.Named {
		v.Record = s.Volumes[v.Name]
		v.holders = s.Where(func(n *Node) bool { return slices.Contains(s.Local.Nodes[v.Name], n.ID) })
		facts[i] = namedFacts{volume: v, earlier: v.standingKind(s), ofProject: in.Project.Specification}
		mustExist := v.config.External.External && facts[i].ofProject
		if mustExist && facts[i].earlier == "" {
			return nil, v.errMissing(s)
		}
		v.As = firstMatch(namedRules(), facts[i])
	}
	// Which services must share a node depends on what the other volumes would be, so the table is applied twice.
	for i, v := range p.Named {
		facts[i].apart = !p.fitOneNode(s, v.linked(p.Named))
	}
	for i, v := range p.Named {
		v.As = firstMatch(namedRules(), facts[i])
	}
	return p.Named, nil
}

// standingKind returns the kind of a volume that may have data, which a volume of the other kind would hide.
func (v *Named) standingKind(s *Swarm) object.MountKind {
	stored := s.stored(func(d object.MountDecision) bool { return d.Data == v.Name })
	maybeOnSilentNode := stored.As == object.MountLocal && len(s.Local.Unheard) > 0
	switch {
	case v.Exists:
		return object.MountVolume
	case len(v.holders) > 0, maybeOnSilentNode, slices.ContainsFunc(v.users, func(u *types.ServiceConfig) bool { return s.RunsWith(u, v.Name) }):
		return object.MountLocal
	}
	return ""
}

func (v *Named) errMissing(s *Swarm) error {
	err := fmt.Errorf("the external volume %s does not exist: create it with 'skep volume create -d skep %[1]s'", v.Name)
	if silent := s.Where(func(n *Node) bool { return slices.Contains(s.Local.Unheard, n.ID) }); len(silent) > 0 {
		return fmt.Errorf("%w, unless it is on %s, which did not respond", err, names(silent))
	}
	return err
}

// linked returns the services that have to run on the node of a volume: its users, those that share
// another swarm volume with one of them, and so on.
func (v *Named) linked(all []*Named) []*types.ServiceConfig {
	list := slices.Clone(v.users)
	for i := 0; i < len(list); i++ {
		for _, o := range all {
			if o.As == object.MountVolume && slices.Contains(o.users, list[i]) {
				list = append(list, slices.DeleteFunc(slices.Clone(o.users), func(s *types.ServiceConfig) bool { return slices.Contains(list, s) })...)
			}
		}
	}
	return list
}

// fitOneNode reports whether there is a node on which all the services may run. It is true for a single service,
// which cannot conflict with another.
func (p Plan) fitOneNode(swarm *Swarm, list []*types.ServiceConfig) bool {
	return len(list) == 1 || slices.ContainsFunc(swarm.Nodes, func(n *Node) bool {
		return !slices.ContainsFunc(list, func(s *types.ServiceConfig) bool { return !n.Suits(s) || excludes(p.ties(swarm, s), n) })
	})
}

// needsHolder reports whether a service must run on a node that already has the local volume, because it would miss
// its data elsewhere. The replicas of a service are meant to have one volume each, unless it is external.
func (v *Named) needsHolder(s *types.ServiceConfig) bool {
	// A service whose own constraints rule out the data is meant to start without it.
	reachable := slices.ContainsFunc(v.holders, func(n *Node) bool { return n.Suits(s) })
	usesLocal := v.As == object.MountLocal && slices.Contains(v.users, s)
	expectsOneVolume := v.config.External.External || compose.HasOneTask(s)
	return v.ofProject && usesLocal && reachable && expectsOneVolume
}

// IsNew reports whether the deploy has to create the volume, with [Named.Request].
func (v *Named) IsNew() bool { return v.As == object.MountVolume && !v.Exists }

// IsUnfinished reports whether an interrupted deploy has created the volume, and its tasks still wait. The volume of
// a project's path waits for its files instead.
func (v *Named) IsUnfinished() bool { return v.Exists && !v.Filled && v.Record.key() == "" }

// Request returns the request that creates the volume as one of the swarm.
func (v *Named) Request(s *Swarm) volume.CreateRequest {
	req := volume.CreateRequest{Name: v.Name, Driver: object.VolumeDriver, Labels: orNew(maps.Clone(v.config.Labels))}
	req.Labels[api.StackLabel] = s.Stack
	return req
}

func (v *Named) decisions(swarm *Swarm) (list []object.MountDecision) {
	for _, s := range v.users {
		d := object.MountDecision{Service: swarm.NameOf(s), Source: v.Name, As: v.As, Data: v.Name}
		d.Target = s.Volumes[slices.IndexFunc(s.Volumes, v.isMountedBy)].Target
		list = append(list, d)
	}
	return list
}
