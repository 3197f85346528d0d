package folders

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// ownSocket is where a node on a package install serves Docker's API.
const ownSocket = "/run/skep.sock"

// hostPath is a bind mount of a path that is the node's, and not the project's.
type hostPath struct {
	service        *types.ServiceConfig
	source, target string
	// nodes are those that have the path, or will have it. outcome is for the user, and may be empty.
	nodes   []*node
	create  bool
	outcome string
}

// findHostPaths lists those mounts, if the file is to run as under Compose.
func (p *Plan) findHostPaths() {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, v := range s.Volumes {
			ofProject := slices.ContainsFunc(p.mounts, func(m *mount) bool { return m.service == s && m.target == v.Target })
			if p.Specification && v.Type == "bind" && !ofProject && path.IsAbs(v.Source) && !strings.Contains(v.Source, "{{") {
				p.hostPaths = append(p.hostPaths, &hostPath{service: s, source: v.Source, target: v.Target})
			}
		}
	}
}

// decideHostPaths says what becomes of the paths that some nodes lack. It does no I/O.
func (p *Plan) decideHostPaths() error {
	if p.swarm.restricted { // the swarm refuses the mounts that are new
		p.hostPaths = nil
	}
	silent := p.swarm.where(func(n *node) bool { return !n.answered })
	for _, h := range p.hostPaths {
		i := slices.IndexFunc(h.service.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == h.target })
		having := func(path string) []*node {
			return p.swarm.where(func(n *node) bool { return n.has[path] && n.suits(h.service) })
		}
		clean := strings.TrimPrefix(path.Clean(h.source), "/var")
		isDockers := clean == "/run/docker.sock"
		switch h.nodes = having(h.source); {
		case isDockers && p.runsWith(h.service.Name, ownSocket), isDockers && len(h.nodes) == 0 && len(having(ownSocket)) > 0:
			h.outcome = "is the node's socket " + ownSocket
			h.source, h.service.Volumes[i].Source, h.nodes = ownSocket, ownSocket, having(ownSocket)
		case len(h.nodes) > 0:
		case clean == "/etc/localtime", clean == "/etc/timezone":
			h.outcome = "is left out, because no node has it: set the variable TZ instead"
			h.service.Volumes = slices.Delete(h.service.Volumes, i, i+1)
		case p.runsWith(h.service.Name, h.source) && len(silent) > 0: // its data may be there
		case p.MustExist[h.source] != "":
			return fmt.Errorf("%s: no node has %s", p.MustExist[h.source], h.source)
		case path.Ext(clean) == ".sock", strings.HasPrefix(clean, "/dev/"):
			h.outcome = "is on no node, so the service cannot start until one has it"
		default:
			h.nodes, h.create = p.swarm.where(func(n *node) bool { return n.answered && n.suits(h.service) }), true
			h.outcome = "is a new, empty folder on " + names(h.nodes)
		}
	}
	return nil
}
