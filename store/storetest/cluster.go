package storetest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/object"
	"skep/store/replica"
)

// Config describes a cluster.
type Config struct {
	Size   int
	Seed   uint64
	Timing replica.Timing // zero is that of production
	// Unnamed members send requests like an older version, which does not name
	// the member of a node that they are for.
	Unnamed bool
	// Lead is what a member does while it leads. It may be nil.
	Lead func(ctx context.Context, c *Cluster, name string, m *replica.Member) error
	// Trace may be nil if the test checks the result by itself.
	Trace *Trace
	// Opened changes a member before it runs. It may be nil.
	Opened func(m *replica.Member)
	// Direct members pass requests to each other without encoding them, which is
	// faster.
	Direct bool
	// Forgetful members lose their disk in a [Cluster.Restart], without notice.
	Forgetful bool
}

// Cluster is a group of real members with production timing over a network and
// disks in memory. It must be in a synctest bubble, whose clock it uses, and ends
// with the test.
//
// It checks three invariants: no two members lead in one term, a member's term never
// goes back, and all have the same state at the same index.
type Cluster struct {
	Net   *Network
	Trace *Trace
	tb    testing.TB
	cfg   Config
	nodes []*node
	runs  sync.WaitGroup // of members, also of those that crashed

	mu      sync.Mutex
	leaders map[[2]uint64]string            // by epoch and term
	digests map[[2]uint64][sha256.Size]byte // by epoch and index
	objects map[version][sha256.Size]byte
}

// node is a machine. All fields but its name are guarded by the cluster's mu.
type node struct {
	name   string
	id     string // of the member; another one after it was removed
	stints int
	disk   *Disk
	epoch  uint64
	member *replica.Member // nil while it is down
	end    *Endpoint
	cancel context.CancelFunc
	done   chan struct{}
}

// NewCluster starts a group of voters.
func NewCluster(tb testing.TB, cfg Config) *Cluster {
	tb.Helper()
	c := &Cluster{
		Net: NewNetwork(), Trace: cfg.Trace, tb: tb, cfg: cfg,
		leaders: map[[2]uint64]string{}, digests: map[[2]uint64][sha256.Size]byte{}, objects: map[version][sha256.Size]byte{},
	}
	if c.Trace == nil {
		c.Trace = new(Trace)
		tb.Cleanup(func() {
			for _, v := range c.Trace.Violations() {
				tb.Error(v)
			}
		})
	}
	var conf raft.Configuration
	for i := range cfg.Size {
		n := &node{name: fmt.Sprint("n", i+1), id: fmt.Sprint("n", i+1), disk: NewDisk(cfg.Seed*16 + uint64(i))}
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(n.name), Address: raft.ServerAddress(n.name)})
		c.nodes = append(c.nodes, n)
	}
	for i, n := range c.nodes {
		rc := raft.DefaultConfig()
		rc.LocalID = raft.ServerID(n.name)
		_, wire := raft.NewInmemTransport(raft.ServerAddress(n.name))
		if err := raft.BootstrapCluster(rc, n.disk, n.disk, n.disk, wire, conf); err != nil {
			tb.Fatal(err)
		}
		c.Start(i)
	}
	tb.Cleanup(c.end)
	return c
}

func (c *Cluster) end() {
	c.Net.Heal()
	for i := range c.nodes {
		c.Crash(i)
	}
	c.runs.Wait()
	<-time.After(time.Minute) // Raft's last calls run into their timeouts
}

// Size returns the number of hosts, up or down.
func (c *Cluster) Size() int { return len(c.nodes) }

// Name returns a host's name.
func (c *Cluster) Name(i int) string { return c.nodes[i].name }

// Disk returns the disk of a host until its next crash.
func (c *Cluster) Disk(i int) *Disk {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i].disk
}

// Member returns the member on a host, or nil while it is down.
func (c *Cluster) Member(i int) *replica.Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i].member
}

// named returns the member on the host of that name, or nil while it is down.
func (c *Cluster) named(host string) *replica.Member {
	for i, n := range c.nodes {
		if n.name == host {
			return c.Member(i)
		}
	}
	return nil
}

// Start starts a member that is down.
func (c *Cluster) Start(i int) {
	c.tb.Helper()
	n := c.nodes[i]
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.member != nil {
		return
	}
	log := slog.New(slog.DiscardHandler)
	n.end = c.Net.Listen(n.name, n.epoch)
	to := wire(newCourier(n.end))
	if !c.cfg.Direct {
		to = replica.NewTransport(n.end, log).(*raft.NetworkTransport)
	}
	m, err := replica.Open(replica.Config{
		ID: n.id, NodeID: n.name, ClusterID: "test", Transport: &observed{to, c, n.name, n.epoch}, Timing: c.cfg.Timing, Forward: forwarder{c, n},
		Stores: &replica.Stores{Log: n.disk, Stable: risingTerms{n.disk, c.Trace, n.name}, Snapshots: n.disk}, Space: n.disk.Space, Logger: log,
	})
	if err != nil {
		c.tb.Fatal(err)
	}
	if c.cfg.Opened != nil {
		c.cfg.Opened(m)
	}
	ctx, cancel := context.WithCancel(c.tb.Context())
	n.member, n.cancel, n.done = m, cancel, make(chan struct{})
	epoch, end, done := n.epoch, n.end, n.done
	c.runs.Go(func() {
		defer close(done)
		defer cancel()
		err := m.Run(ctx, c.lead(n.name, m))
		_ = end.Close()
		c.ended(n, m, err)
	})
	c.runs.Go(func() { c.watch(ctx, n.name, epoch, m) })
}

func (c *Cluster) lead(name string, m *replica.Member) func(context.Context) error {
	if c.cfg.Lead == nil {
		return nil
	}
	return func(ctx context.Context) error { return c.cfg.Lead(ctx, c, name, m) }
}

// ended records the end of a member, which may have crashed before.
func (c *Cluster) ended(n *node, m *replica.Member, err error) {
	c.mu.Lock()
	mine := n.member == m
	if mine {
		n.member = nil
		n.disk = n.disk.Crash() // what Raft still hangs in goes nowhere
	}
	c.mu.Unlock()
	switch {
	case !mine || err == nil || errors.Is(err, replica.ErrRemoved):
	case errors.Is(err, errDisk), errors.Is(err, replica.ErrHangs):
		c.Trace.Log("%s died: %v", n.name, err)
	default:
		c.Trace.Violate("%s ended: %v", n.name, err)
	}
}

// Crash stops a member without a shutdown. Its disk keeps what was on it at that
// moment.
func (c *Cluster) Crash(i int) {
	c.mu.Lock()
	n := c.nodes[i]
	if n.member == nil {
		c.mu.Unlock()
		return
	}
	n.member = nil
	n.disk = n.disk.Crash()
	end, cancel := n.end, n.cancel
	c.mu.Unlock()
	_ = end.Close()
	cancel() // it ends in its own time, and can do no more harm
}

// Restart crashes a member and starts it again.
func (c *Cluster) Restart(i int) {
	c.tb.Helper()
	c.Crash(i)
	if c.cfg.Forgetful {
		c.mu.Lock()
		c.nodes[i].disk = NewDisk(uint64(i))
		c.mu.Unlock()
	}
	c.Start(i)
}

// Stop ends a member in an orderly way.
func (c *Cluster) Stop(i int) {
	c.mu.Lock()
	n := c.nodes[i]
	up, cancel, done := n.member != nil, n.cancel, n.done
	c.mu.Unlock()
	if up {
		cancel()
		<-done
	}
}

// Partition cuts the group in two: the given members, and the others.
func (c *Cluster) Partition(side ...int) {
	in := map[*node]bool{}
	for _, i := range side {
		in[c.nodes[i]] = true
	}
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			if a != b {
				c.Net.Cut(a.name, b.name, in[a] != in[b])
			}
		}
	}
}

// Heal reverts Partition.
func (c *Cluster) Heal() { c.Partition() }

// Leader waits for a member that leads and can prove it. After a while it returns
// -1.
func (c *Cluster) Leader() int {
	for range 600 {
		for i := range c.nodes {
			m := c.Member(i)
			if m == nil || !m.Leading() {
				continue
			}
			if _, err := m.Read(c.tb.Context()); err == nil {
				return i
			}
		}
		<-time.After(100 * time.Millisecond)
	}
	c.Trace.Violate("no leader")
	return -1
}

// watch compares a member's state with the others': each version of an object,
// and from time to time the whole state.
func (c *Cluster) watch(ctx context.Context, name string, epoch uint64, m *replica.Member) {
	for last := uint64(0); ; {
		ch := m.Since(last)
		if i := ch.Snapshot.Index; i != last && i%64 == 0 {
			c.compare(name, epoch, ch.Snapshot)
		}
		for _, k := range ch.Keys {
			if o := ch.Snapshot.Get(k.Kind, k.ID); o != nil {
				c.compareObject(name, epoch, o)
			}
		}
		last = ch.Snapshot.Index
		select {
		case <-ctx.Done():
			return
		case <-ch.Changed:
		}
	}
}

// Led returns the host that led in the newest term, the only one that may still
// lead.
func (c *Cluster) Led() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest, name := [2]uint64{}, ""
	for k, n := range c.leaders {
		if k[0] > newest[0] || k[0] == newest[0] && k[1] > newest[1] {
			newest, name = k, n
		}
	}
	return name
}

// Digest returns equal sums for equal states.
func Digest(s *store.Snapshot) (sum [sha256.Size]byte) {
	h := sha256.New()
	_ = s.Save(h) // a hash does not fail
	h.Sum(sum[:0])
	return sum
}

// version is what an object was at an index.
type version struct {
	epoch, index uint64
	store.Key
}

func (c *Cluster) compareObject(name string, epoch uint64, o object.Object) {
	b, err := object.Encode(o)
	if err != nil {
		c.tb.Error(err)
	}
	sum := sha256.Sum256(b)
	k := version{epoch, o.Metadata().Version.Index, store.KeyOf(o)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.objects[k]; ok && was != sum {
		c.Trace.Violate("%s %s of version %d is not on %s what it is on the others", k.Kind, k.ID, k.index, name)
	}
	c.objects[k] = sum
}

func (c *Cluster) compare(name string, epoch uint64, s *store.Snapshot) {
	sum := Digest(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	k := [2]uint64{epoch, s.Index}
	if was, ok := c.digests[k]; ok && was != sum {
		c.Trace.Violate("the state of %s at index %d is not that of the others", name, s.Index)
	}
	c.digests[k] = sum
}
