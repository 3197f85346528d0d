package scheduler

import (
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/base"
	"skep/store"
	"skep/store/object"
)

// Use is what a standalone container takes of its node.
type Use struct {
	CPU, Memory int64
	// Ports have a protocol and a published port.
	Ports []swarm.PortConfig
}

func (u Use) demand() *demand {
	d := &demand{reserved: Resources{CPU: u.CPU, Memory: u.Memory}}
	for _, p := range u.Ports {
		d.ports = append(d.ports, hostPort{p.Protocol, p.PublishedPort})
	}
	return d
}

// Load is a node with its tasks and standalone containers.
type Load struct{ node *candidateNode }

// Loads returns the load of every node by its ID. standalone has the nodes' containers that
// are not tasks.
func Loads(s *store.Snapshot, standalone map[string][]Use) map[string]Load {
	loads := map[string]Load{}
	for id, n := range newMirror(s, time.Time{}).nodes {
		for _, u := range standalone[id] {
			n.use(u.demand(), 1)
			n.total++
		}
		loads[id] = Load{n}
	}
	return loads
}

// Node returns the node.
func (l Load) Node() *object.Node { return l.node.node }

// Count returns the number of tasks and containers.
func (l Load) Count() int { return l.node.total }

// Reserved returns the processors, in billionths, and the bytes of memory that are reserved.
func (l Load) Reserved() (cpu, memory int64) {
	all := l.node.node.Description.Resources
	return all.NanoCPUs - l.node.free.CPU, all.MemoryBytes - l.node.free.Memory
}

// Fit returns the nodes that pass the filters of tasks for a standalone container. If there is
// none, the error gives the reasons.
func Fit(nodes []Load, want Use, platforms []swarm.Platform) (fitting []Load, err error) {
	var why tally
	d := want.demand()
	d.platforms = platforms
	for _, l := range nodes {
		if f := d.check(l.node); f != fit {
			why[f]++
			continue
		}
		fitting = append(fitting, l)
	}
	if len(fitting) == 0 {
		return nil, base.Errorf(errdefs.ErrUnavailable, "%s", why.explain())
	}
	return fitting, nil
}
