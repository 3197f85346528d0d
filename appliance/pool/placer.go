package pool

import (
	"math/rand/v2"
	"sync"
	"time"

	"skep/admin/engine/poolapi"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
)

// placer chooses nodes with the swarm's scheduler.
type placer struct {
	strategy string
	loads    scheduler.Loads

	mu     sync.Mutex
	claims []*claim // guarded by mu
}

// View implements [poolapi.Placer].
func (p *placer) View(s store.Proposer, survey func(*store.Snapshot) []poolapi.Host) poolapi.View {
	v := view{placer: p, began: time.Now()}
	v.state, v.tasks = p.loads.Of(s)
	v.hosts = survey(v.state)
	return v
}

// view is the swarm's state and the inventories of its nodes.
type view struct {
	placer *placer
	state  *store.Snapshot
	tasks  map[string]scheduler.Load // by node
	hosts  []poolapi.Host
	// began is a time before all inventories.
	began time.Time
}

// Hosts implements [poolapi.View].
func (v view) Hosts() []poolapi.Host { return v.hosts }

// Reserved implements [poolapi.View].
func (v view) Reserved() map[string]poolapi.Use {
	reserved := map[string]poolapi.Use{}
	for id, load := range loadsOf(v.tasks, v.hosts) {
		cpu, memory := load.Reserved()
		reserved[id] = poolapi.Use{CPU: cpu, Memory: memory}
	}
	return reserved
}

// Place implements [poolapi.View].
func (v view) Place(s *poolapi.Spec) (*object.Node, error) {
	return place(v.tasks, v.hosts, s, v.placer.strategy, rand.Uint())
}

// Claim implements [poolapi.View].
func (v view) Claim(s *poolapi.Spec) (n *object.Node, settle func(made bool), err error) {
	c, err := v.placer.claim(v, s)
	if err != nil {
		return nil, nil, err
	}
	return c.Node, func(made bool) { v.placer.settle(c, made) }, nil
}
