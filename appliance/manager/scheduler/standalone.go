package scheduler

import (
	"maps"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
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

// With returns the load with further standalone containers.
func (l Load) With(standalone ...Use) Load {
	n := &candidateNode{node: l.node.node, free: l.node.free, ports: maps.Clone(l.node.ports), total: l.node.total + len(standalone)}
	n.free.Generic = nil // no Use has any
	for _, u := range standalone {
		n.use(u.demand(), 1)
	}
	return Load{n}
}

// Loads sums up the tasks of each node. It reads all tasks at its first use, and then only
// those that changed. Many goroutines may use it.
type Loads struct {
	mu     sync.Mutex
	source store.Proposer // guarded by mu, as is mirror; nil before the first use
	mirror *mirror
}

// Of returns the state of a store, and the load of each node in it by ID.
func (l *Loads) Of(s store.Proposer) (*store.Snapshot, map[string]Load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s != l.source {
		l.source, l.mirror = s, newMirror(s.Snapshot(), time.Now())
	}
	l.follow()
	loads := make(map[string]Load, len(l.mirror.nodes))
	for id, n := range l.mirror.nodes {
		loads[id] = Load{n}.With()
	}
	return l.mirror.snap, loads
}

// Follow takes in changes before the store forgets them. It does nothing before the first use.
func (l *Loads) Follow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.source != nil {
		l.follow()
	}
}

func (l *Loads) follow() {
	if ch := l.source.Since(l.mirror.snap.Index); ch.All {
		l.mirror = newMirror(ch.Snapshot, time.Now())
	} else {
		l.mirror.follow(ch, time.Now())
	}
}

// Reset forgets the store.
func (l *Loads) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.source, l.mirror = nil, nil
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
	d.placement = object.NewPlacement(&swarm.Placement{Platforms: platforms})
	for _, l := range nodes {
		if f := d.check(l.node); f != fit {
			why[f]++
			continue
		}
		fitting = append(fitting, l)
	}
	if len(fitting) == 0 {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "%s", why.explain())
	}
	return fitting, nil
}
