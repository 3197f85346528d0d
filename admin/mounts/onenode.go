package mounts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
	"skep/exec/dockerpath"
	"skep/store/labelspec"
	"skep/store/warning"
)

// A proxy such as Traefik finds the other services of its project by listing the containers on Docker's socket. A
// node's socket lists only that node's containers. This file therefore keeps such a project on one node, with a
// constraint, which also holds for the nodes that join later.

// onNode is the prefix of that constraint.
const onNode = "node.id=="

// OneNode is the node of a project with a service that reads the socket. It is zero for any other project.
type OneNode struct {
	reader *types.ServiceConfig
	// node is nil if the project already runs without the constraint, and so keeps its places.
	node  *Node
	isNew bool
}

// readsContainers reports whether a service has the socket, and does not expect a swarm behind it. One that is global
// looks at each node, and one that asks for a manager looks at the swarm's services.
func readsContainers(s *types.ServiceConfig) bool {
	hasSocket := slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
		return v.Type == "bind" && isSocket(v.Source)
	})
	needsManager := slices.ContainsFunc(s.Deploy.Placement.Constraints, func(c string) bool {
		return strings.EqualFold(strings.ReplaceAll(c, " ", ""), "node.role==manager")
	})
	return hasSocket && !isGlobal(s) && !needsManager
}

func isSocket(source string) bool { return dockerpath.IsSocket(source) || source == compose.OwnSocket }

// movable returns the services of a project that are not global.
func movable(p *compose.Project) []*types.ServiceConfig {
	return slices.DeleteFunc(services(p), isGlobal)
}

// decideOneNode chooses the node, given the plan for all mounts.
func decideOneNode(in Input, p Plan) (OneNode, error) {
	s, all := in.Swarm, movable(in.Project)
	i := slices.IndexFunc(all, readsContainers)
	if i < 0 || len(all) == 1 || !in.Project.Specification || len(s.Nodes) == 0 {
		return OneNode{}, nil
	}
	o := OneNode{reader: all[i]}
	earlier := earlierNode(s, all)
	if hasRun := runsWithSocket(s, o.reader); hasRun && earlier == "" {
		return o, nil
	}
	if j := slices.IndexFunc(all, needsSeveralNodes); j >= 0 {
		return o, o.refuse("the replicas of " + all[j].Name + " need several nodes")
	}
	canRun := func(n *Node, service *types.ServiceConfig) bool {
		return n.Suits(service) && !excludes(p.ties(s, service), n)
	}
	fit := s.Where(func(n *Node) bool {
		return !slices.ContainsFunc(all, func(service *types.ServiceConfig) bool { return !canRun(n, service) })
	})
	if len(fit) == 0 {
		return o, o.refuse(restrictions(s, all, canRun))
	}
	o.node = bestNode(fit, earlier)
	o.isNew = o.node.ID != earlier
	return o, nil
}

// earlierNode returns the ID of the node that the last deploy chose, or "".
func earlierNode(s *Swarm, all []*types.ServiceConfig) string {
	for _, service := range all {
		for _, c := range s.Constraints(service) {
			isOfFile := slices.Contains(service.Deploy.Placement.Constraints, c)
			if id, ok := strings.CutPrefix(c, onNode); ok && !isOfFile {
				return id
			}
		}
	}
	return ""
}

func runsWithSocket(s *Swarm, service *types.ServiceConfig) bool {
	for _, m := range s.Container(service).Mounts {
		if isSocket(m.Source) {
			return true
		}
	}
	return false
}

func needsSeveralNodes(s *types.ServiceConfig) bool {
	if compose.HasOneTask(s) {
		return false
	}
	takesHostPort := slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool { return p.Mode == "host" && p.Published != 0 })
	limit := s.Deploy.Placement.MaxReplicas
	return takesHostPort || limit > 0 && limit < *s.Deploy.Replicas
}

// bestNode chooses among the nodes that fit. The project stays on a node that is only down or restarting, because its
// data is there.
func bestNode(fit []*Node, earlier string) *Node {
	stays := func(n *Node) bool {
		_, isRestarting := n.member.Spec.Labels[labelspec.Maintenance]
		isGivenUp := n.member.Spec.Availability == swarm.NodeAvailabilityDrain && !isRestarting
		return n.ID == earlier && !isGivenUp
	}
	runsStack := func(n *Node) bool { return n.TakesTasks() && len(n.Runs) > 0 }
	isManager := func(n *Node) bool { return n.TakesTasks() && n.member.Spec.Role == swarm.NodeRoleManager }
	for _, preferred := range []func(*Node) bool{stays, runsStack, isManager, (*Node).TakesTasks} {
		if i := slices.IndexFunc(fit, preferred); i >= 0 {
			return fit[i]
		}
	}
	return fit[0]
}

// restrictions says where the services can run that cannot run everywhere.
func restrictions(s *Swarm, all []*types.ServiceConfig, canRun func(*Node, *types.ServiceConfig) bool) string {
	var list []string
	for _, service := range all {
		switch nodes := s.Where(func(n *Node) bool { return canRun(n, service) }); len(nodes) {
		case len(s.Nodes):
		case 0:
			list = append(list, service.Name+" can run on no node")
		default:
			list = append(list, service.Name+" can run on "+names(nodes))
		}
	}
	slices.Sort(list)
	return "constraints and mounts leave none (" + strings.Join(list, "; ") + ")"
}

func (o OneNode) cause() string {
	return o.reader.Name + " reads Docker's socket, which lists only the containers of its node"
}

func (o OneNode) refuse(why string) error {
	return fmt.Errorf("service %s, so the project has to run on one node, but %s. Change that or, if %s need not see the other containers, "+
		"give it the constraint node.role==manager or 'mode: global'", o.cause(), why, o.reader.Name)
}

// rewrite adds the constraint, or warns a project that runs without it and is spread.
func (o OneNode) rewrite(in Input) {
	if o.reader == nil {
		return
	}
	if o.node == nil {
		o.warnIfSpread(in)
		return
	}
	for _, s := range movable(in.Project) {
		if placement := &s.Deploy.Placement; !slices.Contains(placement.Constraints, onNode+o.node.ID) {
			placement.Constraints = append(placement.Constraints, onNode+o.node.ID)
		}
	}
}

func (o OneNode) warnIfSpread(in Input) {
	s := in.Swarm
	runs := func(n *Node, service *types.ServiceConfig) bool { return slices.Contains(n.Runs, s.NameOf(service)) }
	unseen := s.Where(func(n *Node) bool {
		runsAny := slices.ContainsFunc(movable(in.Project), func(service *types.ServiceConfig) bool { return runs(n, service) })
		return runsAny && !runs(n, o.reader)
	})
	if len(unseen) > 0 {
		in.warn(warning.ContainersUnseen, o.reader.Name, "service %s, so it does not see the project's containers on %s: "+
			"if it has to, give all services the same constraint node.hostname==NAME", o.cause(), names(unseen))
	}
}
