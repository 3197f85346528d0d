package plan

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// This file has what a move does not take along: data outside of named volumes, and work that is done.

// leaves notes that the data at a service's path does not move. That needs the user's word.
func (g *Group) leaves(in Input, service, target, what, instead string) {
	name := service + ":" + path.Clean(target)
	if slices.Contains(in.Leave, name) {
		g.note("service %s has %s", service, what)
	} else {
		g.refuse("service %s has %s. %s, or accept that with --leave %s", service, what, instead, name)
	}
}

func (g *Group) leavesAnonymous(in Input, service, target string) {
	g.leaves(in, service, target, "an anonymous volume at "+target+", which is not copied, and which Docker deletes with the task",
		"Copy its files to a named volume and mount that there")
}

// writesToMachine reports whether a mount may have data that is in no volume's directory.
func writesToMachine(m mount.Mount) bool {
	if m.ReadOnly {
		return false
	}
	if o := m.VolumeOptions; m.Type == mount.TypeVolume && o != nil && o.DriverConfig != nil {
		return strings.HasPrefix(o.DriverConfig.Options["device"], "/") // a share has a host before its path
	}
	ofSystem := func(dir string) bool { return strings.HasPrefix(path.Clean(m.Source)+"/", dir+"/") }
	return m.Type == mount.TypeBind && !slices.ContainsFunc(strings.Fields("/dev /proc /sys /run /var/run /etc/localtime /etc/timezone"), ofSystem)
}

// bound returns the node on which the only task of a service writes to a path of the machine, or "".
func (s Service) bound() string {
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil || s.Spec.Mode.Replicated == nil || len(s.Nodes) != 1 || !slices.ContainsFunc(c.Mounts, writesToMachine) {
		return ""
	}
	return s.Nodes[0]
}

// held is bound for a service whose own constraints would let it leave that node.
func (s Service) held(d Docker) string {
	if len(d.allowed(s.Spec)) < 2 {
		return ""
	}
	return s.bound()
}

// allowed returns the IDs of the nodes that meet the constraints of a service.
func (d Docker) allowed(spec swarm.ServiceSpec) (nodes []string) {
	var constraints []object.Constraint
	if p := spec.TaskTemplate.Placement; p != nil {
		constraints, _ = object.ParseConstraints(p.Constraints) // checkSpec refuses wrong ones
	}
	for _, n := range d.Nodes {
		if object.Match(constraints, &object.Node{Node: n}) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// ended counts the slots of a service whose last task has run and is not restarted, and the others.
func (d Docker) ended(s swarm.Service) (ended, others int) {
	type slot struct {
		number int
		node   string
	}
	last := map[slot]swarm.Task{}
	for _, t := range d.Tasks {
		key := slot{number: t.Slot}
		if t.Slot == 0 {
			key.node = t.NodeID
		}
		if newest, seen := last[key]; t.ServiceID == s.ID && (!seen || t.CreatedAt.After(newest.CreatedAt)) {
			last[key] = t
		}
	}
	condition := swarm.RestartPolicyConditionAny
	if p := s.Spec.TaskTemplate.RestartPolicy; p != nil && p.Condition != "" {
		condition = p.Condition
	}
	for _, t := range last {
		succeeded := t.Status.State == swarm.TaskStateComplete && condition != swarm.RestartPolicyConditionAny
		if succeeded || t.Status.State == swarm.TaskStateFailed && condition == swarm.RestartPolicyConditionNone {
			ended++
		} else {
			others++
		}
	}
	return ended, others
}

// stays reports whether a service is left in Docker, because creating it would do its work again.
func (d Docker) stays(s swarm.Service) bool {
	ended, others := d.ended(s)
	return isJob(s.Spec) || ended > 0 && others == 0
}

func (p *Plan) noteStaying(in Input) {
	for _, s := range in.Docker.Services {
		switch {
		case isJob(s.Spec):
			p.note("job %s stays in Docker, because creating it would run it again: the next deployment creates it in Skep", s.Spec.Name)
		case in.Docker.stays(s):
			p.note("service %s has ended, and stays in Docker, because creating it would run it again. So would the next deployment: "+
				"take it out of the stack file if it must not run twice", s.Spec.Name)
		default:
			continue
		}
		for _, m := range namedVolumes(s.Spec) {
			moves := func(g Group) bool {
				return slices.ContainsFunc(g.Volumes, func(v Volume) bool { return v.Name == m.Source })
			}
			if !slices.ContainsFunc(p.Groups, moves) {
				p.note("volume %s of %s is not copied", m.Source, s.Spec.Name)
			}
		}
	}
}

// noteContainers names the containers that are of no service.
func (p *Plan) noteContainers(in Input) {
	for _, n := range in.Docker.Nodes {
		m, _ := in.Skep.machine(n.ID)
		for _, c := range m.Docker {
			if c.Service == "" {
				p.note("container %s on %s is of no service, and stays in Docker", c.Name, n.Description.Hostname)
			}
		}
	}
}
