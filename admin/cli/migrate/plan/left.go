package plan

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// A move does not take everything along. Data outside of named volumes is not copied. Jobs, and services whose tasks
// have all ended, stay in Docker, because creating them in Skep would run them again. This file finds these cases,
// and checks the options by which the user accepts such exceptions.

// leaves handles data at a service's path that does not move. It refuses the group, unless the user has
// accepted that with --leave. what describes the data, and instead says how to keep it.
func (g *Group) leaves(in Input, service, target, what, instead string) {
	name := service + ":" + path.Clean(target)
	g.refuseUnless(slices.Contains(in.Leave, name), "service "+service+" has "+what, instead, "--leave "+name)
}

// refuseUnless refuses the group because of what, or only notes it if the user has accepted it with the option.
func (g *Group) refuseUnless(accepted bool, what, instead, option string) {
	if accepted {
		g.note("%s", what)
	} else {
		g.refuse("%s. %s, or accept that with %s", what, instead, option)
	}
}

// leavesAnonymous is [Group.leaves] for an anonymous volume.
func (g *Group) leavesAnonymous(in Input, service, target string) {
	g.leaves(in, service, target, "an anonymous volume at "+target+", which is not copied, and which Docker deletes with the task",
		"Copy its files to a named volume and mount that there")
}

// takesAlong reports whether a volume of a service that stays in Docker is copied all the same. It is, so that the
// service finds its data when it is next deployed in Skep, unless the volume moves anyway or the user has declined.
func (in Input) takesAlong(spec swarm.ServiceSpec, m mount.Mount) bool {
	// A volume that a moving service mounts goes with that service's group, or has gone with it.
	ofAnother := slices.ContainsFunc(in.Docker.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(namedVolumes(s.Spec), func(o mount.Mount) bool { return o.Source == m.Source }) && !in.Docker.stays(s)
	})
	alreadyMoved := in.Skep != nil && slices.Contains(in.Skep.Volumes, m.Source)
	declined := slices.Contains(in.Leave, spec.Name+":"+path.Clean(m.Target))
	return !ofAnother && !alreadyMoved && !declined
}

// Staying returns the services of the group's stacks that stay in Docker.
func (g *Group) Staying(d Docker) []swarm.Service {
	return slices.DeleteFunc(slices.Clone(d.Services), func(s swarm.Service) bool { return !slices.Contains(g.Names, unit(s.Spec)) || !d.stays(s) })
}

// ended counts the slots of a service whose last task has ended and is not restarted, and the other slots. A slot is
// the position of one replica, which a series of tasks fills.
func (d Docker) ended(s swarm.Service) (ended, others int) {
	type slot struct {
		number int
		node   string
	}
	last := map[slot]swarm.Task{}
	for _, t := range d.Tasks {
		key := slot{number: t.Slot}
		if t.Slot == 0 { // a global service has one task for each node
			key.node = t.NodeID
		}
		newest, seen := last[key]
		isNewer := !seen || t.CreatedAt.After(newest.CreatedAt)
		if t.ServiceID == s.ID && isNewer {
			last[key] = t
		}
	}
	for _, t := range last {
		if isFinal(t, cmp.Or(s.Spec.TaskTemplate.RestartPolicy, &swarm.RestartPolicy{})) {
			ended++
		} else {
			others++
		}
	}
	return ended, others
}

// isFinal reports whether the last task of a slot has ended, and gets no successor.
func isFinal(t swarm.Task, p *swarm.RestartPolicy) bool {
	complete := t.Status.State == swarm.TaskStateComplete
	failed := t.Status.State == swarm.TaskStateFailed
	exited := complete || failed
	switch {
	case p.Condition == swarm.RestartPolicyConditionNone:
		return exited
	case p.Condition == swarm.RestartPolicyConditionOnFailure && complete:
		return true
	}
	// Docker creates the replacement in the same transaction that shuts a task down. So if a slot's last task is
	// shut down, its restart attempts are used up.
	limited := p.MaxAttempts != nil && *p.MaxAttempts > 0
	return limited && exited && t.DesiredState == swarm.TaskStateShutdown
}

// stays reports whether a service is left in Docker, because creating it would do its work again.
func (d Docker) stays(s swarm.Service) bool {
	ended, others := d.ended(s)
	allEnded := ended > 0 && others == 0
	return isJob(s.Spec) || allEnded
}

// addStaying tells the user of each service that stays in Docker, and what becomes of its mounts.
func (p *Plan) addStaying(in Input) {
	for _, s := range in.Docker.Services {
		switch {
		case isJob(s.Spec):
			p.run("job %s stays in Docker, because creating it would run it again: the next deployment creates it in Skep", s.Spec.Name)
		case in.Docker.stays(s):
			p.run("service %s has finished, and stays in Docker, because creating it would run it again. The next deployment would also run it: "+
				"take it out of the stack file if it must not run twice", s.Spec.Name)
		default:
			continue
		}
		var copies []Volume
		for _, g := range p.Groups {
			copies = append(copies, g.Volumes...)
		}
		p.addMounts(in, s.Spec, copies)
	}
}

// checkOptions refuses a --start, --unchecked or --leave that matches nothing, because the user would believe that
// it applies.
func (p *Plan) checkOptions(in Input) {
	var known []string
	for _, s := range in.Docker.Services {
		known = append(known, s.Spec.Name)
	}
	if in.Skep != nil { // the same options may be given for each group
		known = append(known, in.Skep.Services...)
	}
	for _, name := range in.Start {
		if !slices.Contains(known, name) {
			p.refuse("--start %s: Docker has no such service", name)
		}
	}
	for _, name := range in.Unchecked {
		matches := func(service string) bool { return service == name || strings.HasPrefix(service, name+"_") }
		if !slices.ContainsFunc(known, matches) && !in.Docker.hasStack(name) {
			p.refuse("--unchecked %s: Docker has no such stack or service", name)
		}
	}
	for _, what := range in.Leave {
		name, target, isData := strings.Cut(what, ":")
		validData := slices.Contains(known, name) && path.IsAbs(target)
		// Without Skep's nodes, the containers of most machines are not known.
		noSuchContainer := in.Skep != nil && !in.hasPlain(name)
		switch {
		case isData && !validData:
			p.refuse("--leave %s: expected SERVICE:PATH, where PATH is the mount point in the service's containers", what)
		case !isData && noSuchContainer:
			p.refuse("--leave %s: Docker runs no standalone container with that name; to leave a service's data behind, specify SERVICE:PATH", what)
		}
	}
}

func (d Docker) hasStack(name string) bool {
	return slices.ContainsFunc(d.Services, func(s swarm.Service) bool { return unit(s.Spec) == name })
}
