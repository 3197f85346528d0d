package roles_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/roles"
	"skep/store"
	"skep/store/object"
	"skep/store/replica"
	"skep/store/storetest"
)

// machines are managers with real replicas, of which the one that leads runs the
// roles loop. They live in a synctest bubble, over a network and disks in memory.
type machines struct {
	net   *storetest.Network
	trace *storetest.Trace
	tb    testing.TB
	runs  sync.WaitGroup
	// slowest is the longest write that a disk was set to.
	slowest time.Duration
	// reconnected is set once all nodes have sessions with their latest certificates.
	reconnected atomic.Bool

	mu  sync.Mutex
	all map[string]*machine // guarded by mu; by node
	// newest is the newest state that any of them had.
	newest *store.Snapshot
}

// machine is a node that is a manager, or is to be one. All is guarded by the
// machines' mu.
type machine struct {
	node, raft string
	disk       *storetest.Disk
	member     *replica.Member // nil while it is down
	end        *storetest.Endpoint
	cancel     context.CancelFunc
	alone      bool // cut off from all others
}

// there reports whether the others can count on a machine.
func (m *machine) there() bool { return m != nil && m.member != nil && !m.alone }

func newMachines(tb testing.TB, trace *storetest.Trace) *machines {
	tb.Helper()
	g := &machines{net: storetest.NewNetwork(), trace: trace, tb: tb, all: map[string]*machine{}, newest: store.New().Snapshot()}
	tb.Cleanup(func() {
		for _, name := range g.names() {
			g.crash(name)
		}
		g.rejoin()
		g.runs.Wait()
		<-time.After(time.Minute) // Raft's last calls run into their timeouts
	})
	g.add("a")
	g.start("a", true)
	return g
}

func (g *machines) add(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for other, m := range g.all {
		if m.alone {
			g.separate(name, other)
		}
	}
	g.all[name] = &machine{node: name, raft: "r-" + name, disk: storetest.NewDisk(uint64(len(g.all)))}
}

// isolate cuts a machine off from all others, also from those to come.
func (g *machines) isolate(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.all[name].alone = true
	for other := range g.all {
		g.separate(name, other)
	}
}

func (g *machines) separate(a, b string) {
	if a != b {
		g.net.Cut(a, b, true)
		g.net.Cut(b, a, true)
	}
}

// disks does something to the disks of the named machines.
func (g *machines) disks(do func(*storetest.Disk), names ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range names {
		do(g.all[name].disk)
	}
}

// away is how many machines are down or cut off.
func (g *machines) away() (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all {
		if !m.there() {
			n++
		}
	}
	return n
}

// rejoin connects all.
func (g *machines) rejoin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all {
		m.alone = false
	}
	g.net.Heal()
}

func (g *machines) names() (all []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name := range g.all {
		all = append(all, name)
	}
	return all
}

// up is the replica on a node, or nil while it is down.
func (g *machines) up(name string) *replica.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m := g.all[name]; m != nil {
		return m.member
	}
	return nil
}

// start switches a machine on.
func (g *machines) start(name string, first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.all[name]
	if m == nil || m.member != nil {
		return
	}
	log := slog.New(slog.NewTextHandler(diary{g.trace, name}, &slog.HandlerOptions{Level: slog.LevelDebug}))
	m.end = g.net.Listen(name, 0)
	r, err := replica.Open(replica.Config{
		ID: m.raft, NodeID: name, ClusterID: "test", Transport: replica.NewTransport(m.end, log), Bootstrap: first,
		Stores: &replica.Stores{Log: m.disk, Stable: m.disk, Snapshots: m.disk}, Space: m.disk.Space, Logger: log,
	})
	if err != nil {
		g.tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(g.tb.Context())
	m.member, m.cancel = r, cancel
	g.runs.Go(func() {
		err := r.Run(ctx, func(ctx context.Context) error { return g.lead(ctx, name, r) })
		if err != nil && ctx.Err() == nil && !errors.Is(err, replica.ErrRemoved) {
			g.trace.Violate("%s ended: %v", name, err)
		}
	})
}

// crash takes a machine down without a word to the others.
func (g *machines) crash(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.all[name]
	if m == nil || m.member == nil {
		return
	}
	g.note(m.member)
	m.member = nil
	m.disk = m.disk.Crash()
	_ = m.end.Close()
	m.cancel()
}

// note keeps the newest state; with mu held.
func (g *machines) note(m *replica.Member) {
	if s := m.Snapshot(); s.Index > g.newest.Index {
		g.newest = s
	}
}

// lead is what a manager does while it leads, as far as roles need it: the first
// one founds the swarm, and nodes are up or down.
func (g *machines) lead(ctx context.Context, self string, m *replica.Member) error {
	g.trace.Log("%s leads", self)
	if m.Snapshot().Nodes.Len() == 0 {
		tx := store.Begin(m.Snapshot())
		tx.Create(newManager(self))
		if _, err := m.Propose(ctx, tx); err != nil {
			return err
		}
	}
	return roles.Run(ctx, roles.Config{
		Store: m, Replica: told{m, g.trace}, NodeID: self, Logger: slog.New(slog.DiscardHandler),
		Generation: func(string) (uint64, bool) { return 0, g.reconnected.Load() },
	})
}

func newManager(name string) *object.Node {
	n := &object.Node{RaftID: "r-" + name, CertRole: swarm.NodeRoleManager}
	n.ID, n.Spec.Role, n.Status.State = name, swarm.NodeRoleManager, swarm.NodeStateReady
	n.Spec.Availability = swarm.NodeAvailabilityActive
	n.ManagerStatus = &swarm.ManagerStatus{Addr: name + ":2377"}
	return n
}

// told writes down how the group is changed.
type told struct {
	*replica.Member
	trace *storetest.Trace
}

func (t told) AddNonvoter(ctx context.Context, id, node string) error {
	err := t.Member.AddNonvoter(ctx, id, node)
	t.trace.Log("let %s in: %v", id, err)
	return err
}

func (t told) AddVoter(ctx context.Context, id, node string) error {
	t.trace.Log("give a vote to %s", id)
	err := t.Member.AddVoter(ctx, id, node)
	t.trace.Log("gave a vote to %s: %v", id, err)
	return err
}

func (t told) DemoteVoter(ctx context.Context, id string) error {
	t.trace.Log("take the vote from %s", id)
	err := t.Member.DemoteVoter(ctx, id)
	t.trace.Log("took the vote from %s: %v", id, err)
	return err
}

func (t told) Remove(ctx context.Context, id string) error {
	err := t.Member.Remove(ctx, id)
	t.trace.Log("take %s out: %v", id, err)
	return err
}

// leader is the one that leads the others, or nil.
func (g *machines) leader() *replica.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all {
		if m.there() && m.member.Leading() {
			return m.member
		}
	}
	return nil
}

// change writes into the store by way of the leader, as an operator does.
func (g *machines) change(plan func(s *store.Snapshot, tx *store.Tx)) error {
	ctx, cancel := context.WithTimeout(g.tb.Context(), 5*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		m := g.leader()
		if m == nil {
			return errors.New("nobody leads")
		}
		tx := store.Begin(m.Snapshot())
		plan(m.Snapshot(), tx)
		if _, err := m.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
	return ctx.Err()
}

// join makes a new node a manager, and returns when `docker swarm join` would: its
// own replica shows that it counts.
func (g *machines) join(name string) error {
	g.add(name)
	g.start(name, false)
	if err := g.change(func(_ *store.Snapshot, tx *store.Tx) { tx.Create(newManager(name)) }); err != nil {
		return err
	}
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-time.After(time.Millisecond) {
		m := g.up(name)
		if m == nil {
			return fmt.Errorf("%s died", name)
		}
		if n, ok := m.Snapshot().Nodes.Get(name); ok && n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			g.trace.Log("%s joined", name)
			return nil
		}
	}
	return fmt.Errorf("%s does not vote after 20 s", name)
}

// retire demotes a manager, unless that is refused, and removes the node.
func (g *machines) retire(name string) error {
	refused := false
	err := g.change(func(s *store.Snapshot, tx *store.Tx) {
		n, ok := s.Nodes.Get(name)
		if refused = !ok || !spared(s, name); refused {
			return
		}
		n = n.Clone().(*object.Node)
		n.Spec.Role = swarm.NodeRoleWorker
		tx.Update(n)
	})
	if refused {
		return errors.New("refused")
	}
	return err
}

// spared reports whether a manager may be demoted, as the API does.
func spared(s *store.Snapshot, name string) bool {
	left, reachable := 0, 0
	for n := range s.Nodes.All() {
		if n.ID == name || n.Spec.Role != swarm.NodeRoleManager || !roles.Counts(n) {
			continue
		}
		left++
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			reachable++
		}
	}
	return reachable > left/2
}

// owed reports whether there is to be a leader, by what is shown of the managers. Who
// is on the way out may be one of them or not.
func (g *machines) owed() (owed bool, why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all {
		if m.member != nil {
			g.note(m.member)
		}
	}
	var with, without tally
	for n := range g.newest.Nodes.All() {
		if !roles.Counts(n) {
			continue
		}
		up := g.all[n.ID].there()
		with.add(n.ManagerStatus.Reachability, up)
		if n.Spec.Role == swarm.NodeRoleManager {
			without.add(n.ManagerStatus.Reachability, up)
		}
		why += fmt.Sprintf(" %s:%s:%s:%t", n.ID, n.Spec.Role, n.ManagerStatus.Reachability, up)
	}
	return with.most() && without.most(), why
}

// tally counts managers.
type tally struct{ all, up, reachable, reachableUp int }

func (t *tally) add(r swarm.Reachability, up bool) {
	t.all++
	if up {
		t.up++
	}
	if r == swarm.ReachabilityReachable {
		t.reachable++
		if up {
			t.reachableUp++
		}
	}
}

// most reports whether most of those that are shown as reachable are up, and most of
// all. If all but one are reachable, the first is enough.
func (t *tally) most() bool {
	return t.reachableUp > t.reachable/2 && (t.up > t.all/2 || t.all-t.reachable <= 1)
}

// awaitLeader is false if nobody leads after a time.
func (g *machines) awaitLeader(within time.Duration) bool {
	for end := time.Now().Add(within); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		if g.leader() != nil {
			return true
		}
	}
	return false
}

// diary keeps what the replica of a node logs in the trace.
type diary struct {
	trace *storetest.Trace
	node  string
}

func (d diary) Write(line []byte) (int, error) {
	d.trace.Log("%s: %s", d.node, bytes.TrimSpace(line))
	return len(line), nil
}
