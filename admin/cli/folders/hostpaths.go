package folders

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
	"skep/exec/dockerpath"
	"skep/store/datapath"
)

// Compose creates the source of a bind mount if it is missing, whereas a swarm fails the task. This file handles the
// absolute paths that belong to the nodes rather than to the project, such as /srv/data or Docker's socket. It finds
// the nodes that have each path. If none does, the path is created, replaced, left out or refused.

// hostPath is a bind mount of a path that is the node's, and not the project's.
type hostPath struct {
	service        *types.ServiceConfig
	source, target string
	// nodes are the nodes that have the path or, if create is set, those on which [Plan.Send] creates it. outcome
	// tells the user what becomes of the mount, and may be empty.
	nodes   []*node
	create  bool
	outcome string
}

// findHostPaths lists the bind mounts of the nodes' paths, if the file is read by the Compose Specification.
func (p *Plan) findHostPaths() {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, v := range s.Volumes {
			ofProject := slices.ContainsFunc(p.mounts, func(m *mount) bool { return m.service == s && m.target == v.Target })
			isFixedPath := path.IsAbs(v.Source) && !strings.Contains(v.Source, "{{") // a template differs for each task
			if p.Specification && v.Type == "bind" && !ofProject && isFixedPath {
				p.hostPaths = append(p.hostPaths, &hostPath{service: s, source: v.Source, target: v.Target})
			}
		}
	}
}

// creators returns the nodes on which to create a path that no node of the service has.
//
// A path for data is created on one node, and its services then stay there: on any other node they would
// start with an empty folder. We prefer a node that runs this service, then one that runs any task of the
// stack. The path is created on all nodes of the service if it cannot hold data, if a service with several
// tasks mounts it, or if no single node suits all services that mount it.
func (p *Plan) creators(h *hostPath) []*node {
	nodes := p.swarm.where(func(n *node) bool { return n.answered && n.suits(h.service) })
	common := slices.Clone(nodes)
	for _, o := range p.hostPaths {
		samePath := o.source == h.source
		sameService := o.service == h.service
		usedBySeveralTasks := samePath && !compose.HasOneTask(o.service)
		if usedBySeveralTasks || !datapath.Is(h.source) {
			return nodes
		}
		// The node must also have the service's other paths, except those that are missing everywhere.
		lacksExistingPath := func(n *node) bool {
			return !n.has[o.source] && slices.ContainsFunc(nodes, func(n *node) bool { return n.has[o.source] })
		}
		common = slices.DeleteFunc(common, func(n *node) bool {
			return !n.takesTasks() || samePath && !n.suits(o.service) || sameService && lacksExistingPath(n)
		})
	}
	if len(common) == 0 {
		return nodes
	}
	runsOn := func(n *node, service string) bool {
		return slices.ContainsFunc(p.swarm.tasks, func(t swarm.Task) bool {
			return t.NodeID == n.id && (service == "" || t.ServiceID == p.swarm.ids[service])
		})
	}
	for _, service := range []string{p.Name + "_" + h.service.Name, ""} {
		if i := slices.IndexFunc(common, func(n *node) bool { return runsOn(n, service) }); i >= 0 {
			return common[i : i+1]
		}
	}
	return common[:1]
}

// decideHostPaths decides what becomes of each path of the nodes. It does no I/O.
func (p *Plan) decideHostPaths() error {
	// A user who is no admin cannot see which paths the nodes have, and the swarm refuses their new mounts anyway.
	if p.swarm.restricted {
		p.hostPaths = nil
	}
	unanswered := p.swarm.where(func(n *node) bool { return !n.answered })
	for _, h := range p.hostPaths {
		i := slices.IndexFunc(h.service.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == h.target })
		having := func(path string) []*node {
			return p.swarm.where(func(n *node) bool { return n.has[path] && n.suits(h.service) })
		}
		clean := path.Clean(h.source)
		isDockerSocket := dockerpath.IsSocket(h.source)
		h.nodes = having(h.source)
		switch {
		case isDockerSocket && p.runsWith(h.service.Name, compose.OwnSocket), // the service has Skep's socket already
			isDockerSocket && len(h.nodes) == 0 && len(having(compose.OwnSocket)) > 0: // its nodes have only Skep's
			h.outcome = "is the node's socket " + compose.OwnSocket
			h.source = compose.OwnSocket
			h.service.Volumes[i].Source = compose.OwnSocket
			h.nodes = having(compose.OwnSocket)
		case len(h.nodes) > 0: // the mount stays as it is; all cases below are for a path that was not found
		case compose.IsZoneFile(clean):
			h.outcome = "is left out, because no node has it: set the variable TZ instead"
			h.service.Volumes = slices.Delete(h.service.Volumes, i, i+1)
		case p.runsWith(h.service.Name, h.source) && len(unanswered) > 0: // such a node may have the data: create nothing
		case dockerpath.InData(clean) && len(unanswered) == 0 && !p.runsWith(h.service.Name, h.source):
			return fmt.Errorf("service %s cannot mount %s: no node has it, so it would be an empty folder. %s", h.service.Name, h.source, dockerpath.Advice(clean))
		case p.MustExist[h.source] != "":
			return fmt.Errorf("%s: no node has %s", p.MustExist[h.source], h.source)
		case path.Ext(clean) == ".sock", strings.HasPrefix(clean, "/dev/"):
			// An empty folder cannot stand in for a socket or a device.
			h.outcome = "is on no node, so the service cannot start until one has it"
		case datapath.Is(clean) && len(unanswered) > 0:
			return fmt.Errorf("%s did not answer and may have the data of %s: bring it back, or create that folder on a node", names(unanswered), h.source)
		default:
			h.nodes = p.creators(h)
			h.create = true
			h.outcome = "is a new, empty folder on " + names(h.nodes)
		}
	}
	return nil
}
