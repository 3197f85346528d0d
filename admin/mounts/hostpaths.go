package mounts

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/exec/dockerpath"
	"skep/store/datapath"
)

// Compose creates the source of a bind mount if it is missing, whereas a swarm fails the task. This file handles the
// absolute paths that belong to the nodes rather than to the project, such as /srv/data or Docker's socket. It finds
// the nodes that have each path. If none does, the path is created, replaced, left out or refused.

// HostPath is a bind mount of a path that is the node's, and not the project's.
type HostPath struct {
	service        *types.ServiceConfig
	Source, target string
	// Nodes have the path or, if Create is set, are to get it.
	Nodes           []*Node
	Create, leftOut bool
	// outcome tells the user what becomes of the mount, and may be empty.
	outcome string
}

// findHostPaths lists the bind mounts of the nodes' paths, if the file is a Compose project.
func findHostPaths(p *compose.Project, paths []*Path) (list []*HostPath) {
	for _, s := range services(p) {
		for _, v := range s.Volumes {
			ofProject := slices.ContainsFunc(paths, func(m *Path) bool { return m.Service == s && m.Target == v.Target })
			isFixedPath := path.IsAbs(v.Source) && !strings.Contains(v.Source, "{{") // a template differs for each task
			bindsNodePath := v.Type == "bind" && !ofProject
			if p.Specification && bindsNodePath && isFixedPath {
				list = append(list, &HostPath{service: s, Source: v.Source, target: v.Target})
			}
		}
	}
	return list
}

func (h *HostPath) rewrite() {
	i := indexOfMount(h.service, h.target)
	h.service.Volumes[i].Source = h.Source
	if h.leftOut {
		h.service.Volumes = slices.Delete(h.service.Volumes, i, i+1)
	}
}

// creators returns the nodes on which to create a path that no node of the service has.
//
// A path for data is created on one node, and its services then stay there: on any other node they would
// start with an empty folder. We prefer a node that runs this service, then one that runs any task of the
// stack. The path is created on all nodes of the service if it cannot hold data, if a service with several
// tasks mounts it, or if no single node suits all services that mount it.
func (h *HostPath) creators(s *Swarm, all []*HostPath) []*Node {
	nodes := s.Where(func(n *Node) bool { return n.Answered && n.Suits(h.service) })
	common := slices.Clone(nodes)
	for _, o := range all {
		samePath := o.Source == h.Source
		sameService := o.service == h.service
		usedBySeveralTasks := samePath && !compose.HasOneTask(o.service)
		if usedBySeveralTasks || !datapath.Is(h.Source) {
			return nodes
		}
		// The node must also have the service's other paths, except those that are missing everywhere.
		lacksExistingPath := func(n *Node) bool {
			return !n.Has(o.Source) && slices.ContainsFunc(nodes, func(n *Node) bool { return n.Has(o.Source) })
		}
		common = slices.DeleteFunc(common, func(n *Node) bool {
			unfitForOther := samePath && !n.Suits(o.service)
			lacksOtherPath := sameService && lacksExistingPath(n)
			return !n.TakesTasks() || unfitForOther || lacksOtherPath
		})
	}
	if len(common) == 0 {
		return nodes
	}
	runsService := func(n *Node) bool { return slices.Contains(n.Runs, s.NameOf(h.service)) }
	runsStack := func(n *Node) bool { return len(n.Runs) > 0 }
	for _, preferred := range []func(*Node) bool{runsService, runsStack} {
		if i := slices.IndexFunc(common, preferred); i >= 0 {
			return common[i : i+1]
		}
	}
	return common[:1]
}

// decideHostPaths decides what becomes of each path of the nodes.
func decideHostPaths(in Input, paths []*Path) ([]*HostPath, error) {
	s := in.Swarm
	// A user who is no admin cannot see which paths the nodes have, and the swarm refuses their new mounts anyway.
	if s.Restricted {
		return nil, nil
	}
	all := findHostPaths(in.Project, paths)
	unanswered := s.Where(func(n *Node) bool { return !n.Answered })
	for _, h := range all {
		having := func(path string) []*Node {
			return s.Where(func(n *Node) bool { return n.Has(path) && n.Suits(h.service) })
		}
		clean := path.Clean(h.Source)
		isDockerSocket := dockerpath.IsSocket(h.Source)
		h.Nodes = having(h.Source)
		isMounted := s.RunsWith(h.service, h.Source)
		allAnswered := len(unanswered) == 0
		switch {
		case isDockerSocket && s.RunsWith(h.service, compose.OwnSocket), // the service has Skep's socket already
			isDockerSocket && len(h.Nodes) == 0 && len(having(compose.OwnSocket)) > 0: // its nodes have only Skep's
			h.outcome = "is replaced by Skep's socket " + compose.OwnSocket
			h.Source = compose.OwnSocket
			h.Nodes = having(compose.OwnSocket)
		case len(h.Nodes) > 0: // the mount stays as it is; all cases below are for a path that was not found
		case compose.IsZoneFile(clean):
			h.outcome = "is not mounted, because no node has it: set the environment variable TZ instead"
			h.leftOut = true
		case isMounted && !allAnswered: // such a node may have the data: create nothing
		case dockerpath.InData(clean) && allAnswered && !isMounted:
			return nil, fmt.Errorf("service %s cannot mount %s: no node has it, so it would be an empty directory. %s", h.service.Name, h.Source, dockerpath.Advice(clean))
		case in.Project.MustExist[h.Source] != "":
			return nil, fmt.Errorf("%s: no node has %s", in.Project.MustExist[h.Source], h.Source)
		case path.Ext(clean) == ".sock", strings.HasPrefix(clean, "/dev/"):
			// An empty folder cannot stand in for a socket or a device.
			h.outcome = "does not exist on any node, so the service cannot start until it does"
		case datapath.Is(clean) && !allAnswered:
			return nil, fmt.Errorf("node %s did not respond and may have the data in %s: bring the node back online, or create that directory on another node", names(unanswered), h.Source)
		default:
			h.Nodes = h.creators(s, all)
			h.Create = true
			h.outcome = "is a new, empty directory on " + names(h.Nodes)
		}
	}
	return all, nil
}
