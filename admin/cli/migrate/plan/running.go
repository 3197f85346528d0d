// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// A move creates services from their specs, but a spec does not always match what runs in Docker: an update may be
// unfinished, or tasks may be paused or have ended. Plain containers, which belong to no service, do not move at
// all. This file tells the user what runs now and what will run in Skep, and refuses a group of services if the
// difference could do harm.

// run adds a sentence about a service or a plain container.
func (f *Findings) run(format string, args ...any) {
	f.Runs = with(f.Runs, fmt.Sprintf(format, args...))
}

// containers returns Docker's containers on a machine. The second result is false if the machine could not be asked.
func (in Input) containers(node string) ([]api.SurveyedContainer, bool) {
	if m, ok := in.Skep.machine(node); ok {
		return m.Docker, true
	}
	list, ok := in.Seen[node]
	return list, ok
}

// eachContainer calls f for the containers of all machines.
func (in Input) eachContainer(f func(n swarm.Node, c api.SurveyedContainer)) {
	for _, n := range in.Docker.Nodes {
		list, _ := in.containers(n.ID)
		for _, c := range list {
			f(n, c)
		}
	}
}

// hasPlain reports whether Docker runs a plain container with this name.
func (in Input) hasPlain(name string) (found bool) {
	in.eachContainer(func(_ swarm.Node, c api.SurveyedContainer) {
		if c.Service == "" && c.Name == name {
			found = true
		}
	})
	return found
}

// addRunning says what a service runs, and refuses it if Skep would run something else.
func (g *Group) addRunning(in Input, s swarm.Service) {
	name := s.Spec.Name
	nodes := in.Docker.nodesOf(s.ID, true)
	r := s.Spec.Mode.Replicated
	hasReplicas := r != nil && r.Replicas != nil
	switch {
	case hasReplicas && *r.Replicas == 0:
		g.run("%s is scaled to 0, and stays at 0 in Skep", name)
	case len(nodes) == 0:
		g.run("%s has no running task: Skep tries to start it, and the move does not wait for it", name)
	case hasReplicas && *r.Replicas > uint64(len(nodes)):
		g.run("%s has %d of %d tasks, on %s: Skep starts all of them, and the move waits until %[2]d are running", name, len(nodes), *r.Replicas, in.Docker.hostnames(nodes))
	case len(nodes) == 1:
		g.run("%s has 1 task, on %s, and is restarted in Skep", name, in.Docker.hostnames(nodes))
	default:
		g.run("%s has %d tasks, on %s, and is restarted in Skep", name, len(nodes), in.Docker.hostnames(nodes))
	}
	if ended, _ := in.Docker.ended(s); ended > 0 {
		g.starts(in, name, "some tasks of service "+name+" have finished, and would run again in Skep", "Wait for the other tasks to finish, remove the service")
	}
	if in.Docker.runsFormerSpec(s) {
		g.starts(in, name, fmt.Sprintf("the update of service %s has not finished (%s), and Skep would run only the new version", name, s.UpdateStatus.State),
			"Let the update finish, run 'docker service rollback "+name+"'")
	}
	g.checkAvailability(in, Service{Spec: s.Spec, Nodes: nodes})
}

// starts handles something that Skep would run although Docker does not. It refuses the group, unless the user has
// accepted that with --start. what describes the case, and instead says how to avoid it.
func (g *Group) starts(in Input, service, what, instead string) {
	g.refuseUnless(slices.Contains(in.Start, service), what, instead, "--start "+service)
}

// runsFormerSpec reports whether an update or rollback has not replaced all containers of a service.
func (d Docker) runsFormerSpec(s swarm.Service) bool {
	u := s.UpdateStatus
	if u == nil {
		return false
	}
	if ended := u.State == swarm.UpdateStateCompleted || u.State == swarm.UpdateStateRollbackCompleted; ended {
		return false
	}
	return slices.ContainsFunc(d.Tasks, func(t swarm.Task) bool {
		runs := t.ServiceID == s.ID && t.Status.State == swarm.TaskStateRunning
		return runs && !reflect.DeepEqual(t.Spec.ContainerSpec, s.Spec.TaskTemplate.ContainerSpec)
	})
}

// checkAvailability refuses a service that needs a node which takes no new task. A paused node keeps
// the tasks that it has, but neither the move nor the way back could start them there again.
func (g *Group) checkAvailability(in Input, s Service) {
	placement := object.NewPlacement(s.Spec.TaskTemplate.Placement)
	hasOpenNode := slices.ContainsFunc(in.Docker.Nodes, func(n swarm.Node) bool {
		return placement.Allows(&object.Node{Node: n}) && in.closed(n.ID) == ""
	})
	needsItsNodes := s.Spec.Mode.Global != nil || s.tie() != "" || len(namedVolumes(s.Spec)) > 0
	canStartElsewhere := hasOpenNode && !needsItsNodes
	for _, node := range s.Nodes {
		if command := in.closed(node); command != "" && !canStartElsewhere {
			g.refuse("service %s must start on %s, which accepts no new tasks: run '%s'", s.Spec.Name, in.Docker.Hostname(node), command)
		}
	}
}

// closed returns "" if a machine takes new tasks in both swarms, and else the command that makes it do so.
func (in Input) closed(node string) string {
	inactive := func(n swarm.Node) bool {
		return n.Spec.Availability == swarm.NodeAvailabilityPause || n.Spec.Availability == swarm.NodeAvailabilityDrain
	}
	if slices.ContainsFunc(in.Docker.Nodes, func(n swarm.Node) bool { return n.ID == node && inactive(n) }) {
		return "docker node update --availability active " + in.Docker.Hostname(node)
	}
	if m, _ := in.Skep.machine(node); inactive(m.Node) {
		return "skep node update --availability active " + m.Node.Description.Hostname
	}
	return ""
}

// checkContainers refuses the group if one of its containers is paused, or if another container shares a
// volume or a network with it.
func (g *Group) checkContainers(in Input) {
	in.eachContainer(func(n swarm.Node, c api.SurveyedContainer) {
		host := n.Description.Hostname
		if g.Has(c.Service) {
			if c.Paused {
				g.starts(in, c.Service, fmt.Sprintf("container %s on %s is paused, and would run in Skep", c.Name, host), "Unpause it, scale the service to 0")
			}
			return
		}
		// The last copy needs a volume that no container has, and the move stops only the group's own.
		for _, v := range g.Volumes {
			if v.Node == n.ID && slices.Contains(slices.Collect(maps.Values(c.Volumes)), v.Name) {
				g.refuse("container %s on %s uses volume %s: stop the container", c.Name, host, v.Name)
			}
		}
		for _, network := range c.Networks {
			if c.Service == "" && g.uses(in.Docker, network) {
				g.losesServices(in, c.Name, host, network)
			}
		}
	})
}

// losesServices handles a plain container on one of the group's networks, which cannot reach the services once they
// have moved. It refuses the group, unless the user has accepted that with --leave.
func (g *Group) losesServices(in Input, container, host, network string) {
	what := fmt.Sprintf("container %s on %s stays in Docker, and can no longer reach the services on network %s", container, host, network)
	g.refuseUnless(slices.Contains(in.Leave, container), what, "Make it a service, stop it", "--leave "+container)
}

// uses reports whether a service of the group is on a network of the swarm.
func (g *Group) uses(d Docker, network string) bool {
	return !predefined(d.Network(network)) && slices.ContainsFunc(g.Services, func(s Service) bool {
		return slices.ContainsFunc(s.Spec.TaskTemplate.Networks, func(t swarm.NetworkAttachmentConfig) bool { return t.Target == network })
	})
}

// addContainers tells the user of the plain containers, which stay in Docker with their volumes.
func (p *Plan) addContainers(in Input) {
	in.eachContainer(func(n swarm.Node, c api.SurveyedContainer) {
		if c.Service != "" {
			return
		}
		p.run("container %s on %s is not part of a service, and stays in Docker", c.Name, n.Description.Hostname)
		for _, target := range sortedKeys(c.Volumes) {
			p.data(c.Name, target, "is volume %s, which stays in Docker", c.Volumes[target])
		}
	})
	// If a machine's containers are not known, a plain one shows only as the task that attaches it to a network.
	for _, t := range in.Docker.Tasks {
		_, surveyed := in.containers(t.NodeID)
		isAttachment := t.ServiceID == "" && t.Status.State == swarm.TaskStateRunning
		if surveyed || !isAttachment {
			continue
		}
		for _, a := range t.NetworksAttachments {
			p.run("a standalone container on %s stays in Docker, and can no longer reach the services on network %s", in.Docker.Hostname(t.NodeID), a.Network.Spec.Name)
		}
	}
}
