// Package replica replicates the store with Raft, based on hashicorp/raft. Each manager runs one [Member] of the Raft
// cluster.
//
// A change that [Member.Propose] has acknowledged is on the disks of a majority and is never lost or reordered. If the
// outcome of a change is unknown, the error says so. While this member is the leader, it runs the function that was
// passed to [Member.Run]. A failure of the disk, or a command that this version of Skep does not support, stops the
// member: Run returns, and must not be called again in the same process.
//
// The caller decides which nodes are members, and provides the transport.
package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"skep/pki/seal"
	"skep/store"
	"skep/store/raftlog"
)

// Config holds what a Member needs.
type Config struct {
	// Dir holds the log and the snapshots.
	Dir string
	// ID is the member's own. After a member is removed, its ID is never used
	// again.
	ID string
	// NodeID is the node's ID, which is the member's address for the others.
	NodeID    string
	ClusterID string
	Keyring   *seal.Keyring
	// Transport connects the members. Their addresses are their node IDs. It may
	// be nil for a group of one. Run closes it.
	Transport raft.Transport
	// Forward sends requests to the leader. If it is nil, only the leader accepts
	// proposals.
	Forward Forwarder
	// Bootstrap creates a new group with only this member, if there is no state
	// yet.
	Bootstrap bool
	// Committed, if not nil, takes the duration of each change that this member
	// commits as the leader.
	Committed func(time.Duration)
	// Timing is for tests; the zero value is right for production.
	Timing Timing
	// Space returns the free space for the log. Nil means that of Dir's disk.
	Space func() (Space, error)
	// Stores replace Dir in tests.
	Stores *Stores
	Logger *slog.Logger
}

// Timing holds the timeouts and intervals of a member. Zero fields mean the
// defaults.
type Timing struct {
	Heartbeat         time.Duration // also the election timeout
	Lease             time.Duration
	SnapshotInterval  time.Duration
	SnapshotThreshold uint64
	TrailingLogs      uint64
}

// Stores hold a member's state.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
}

// ErrDamaged is returned if the disk does not hold what the member has stored, so
// that something it acknowledged may be lost. The member must never take part
// again: replace it by a new one with another ID and an empty directory.
var ErrDamaged = raftlog.ErrDamaged

// ErrDisk is returned after a failure of the disk. The member must be opened again,
// which checks what is on the disk.
var ErrDisk = raftlog.ErrFailed

// logCache is the number of newest entries that are kept in memory, for followers
// that are slightly behind.
const logCache = 512

// Member is a member of the Raft group. It is a store.Proposer.
type Member struct {
	*store.Store
	cfg    Config
	stores Stores
	disk   *raftlog.Log // nil, like snaps, if the caller provides Stores
	snaps  *raftlog.Snapshots
	peers  *peers // the transport
	// solitary is set without a transport: there are no other members.
	solitary bool

	leader        leader
	verifications sharedCall
	readIndexes   sharedCall
	outcomes      outcomes
	space         spaceState
	pace          pacer
	terms         termGuard
	logged        loggedState
	tuning        sync.Mutex    // held while Raft's settings are changed
	lag           lag           // of the followers; owned by the leader's session
	stalls        atomic.Int32  // the number of writes that hang
	stallsChanged chan struct{} // size 1
	changing      chan struct{} // holds a token while the configuration is changed
	failed        chan error    // the first failure that ends the member
	failOnce      sync.Once
	broken        atomic.Bool              // set when entries could not be stored
	unstored      atomic.Pointer[raft.Log] // entries that begin with it are not stored; see cut
	saving        chan struct{}            // holds a token while a snapshot is taken or installed
	leading       atomic.Bool
	ready         chan struct{} // closed when the group has a leader
	readied       sync.Once
	raft          *raft.Raft    // set before started is closed
	started       chan struct{} // closed by Run
	over          chan struct{} // closed at the end of Run

	mu      sync.Mutex
	closing bool           // no new requests to Raft are allowed; guarded by mu
	calls   sync.WaitGroup // requests in progress; added to under mu
}

// Open reads the state from the disk, or returns ErrDamaged. Call Run or Close
// next.
func Open(cfg Config) (*Member, error) {
	m := &Member{
		Store: store.New(), cfg: cfg, changing: make(chan struct{}, 1), saving: make(chan struct{}, 1),
		pace: pacer{slowed: make(chan struct{}, 1)}, stallsChanged: make(chan struct{}, 1),
		failed: make(chan error, 1), ready: make(chan struct{}), started: make(chan struct{}), over: make(chan struct{}),
	}
	transport := cfg.Transport
	if m.solitary = transport == nil; m.solitary {
		_, transport = raft.NewInmemTransport(raft.ServerAddress(cfg.NodeID))
	}
	m.peers = newPeers(transport, cfg.ID, cfg.NodeID, m.committed)
	m.peers.superseded, m.peers.voted = m.superseded, m.voteTook
	m.peers.beat, m.peers.awaitPresent = m.heartbeat, m.awaitPresent
	m.peers.notices = &commitNotices{send: transport.AppendEntries, committed: m.committedIn, pending: map[raft.ServerID]*notice{}}
	if cfg.Stores != nil {
		m.stores = *cfg.Stores
		return m, nil
	}
	logs := logConfig(cfg, cfg.Dir)
	logs.Failed = m.fail
	disk, snaps, err := raftlog.Open(logs)
	if err != nil {
		return nil, err
	}
	cached, err := raft.NewLogCache(logCache, disk)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make log cache: %w", err), disk.Close())
	}
	if cfg.Space == nil {
		m.cfg.Space = func() (Space, error) { return spaceOf(cfg.Dir) }
	}
	m.disk, m.snaps, m.stores = disk, snaps, Stores{cached, disk, snaps}
	return m, nil
}

// Close closes a member on which Run was not called.
func (m *Member) Close() error {
	if m.disk == nil {
		return nil
	}
	return m.disk.Close()
}

// Reseal seals all files of the member with the keyring's active key, while the
// member takes part. When it returns nil, the older keys are no longer needed.
// After an error or a crash, call it again.
func (m *Member) Reseal(ctx context.Context) error {
	if m.disk == nil {
		return nil
	}
	return raftlog.Reseal(ctx, m.disk, m.snaps)
}

// Ready returns a channel that closes when the group first has a leader, and so
// accepts proposals.
func (m *Member) Ready() <-chan struct{} { return m.ready }

// Leading reports whether this member leads and has applied everything that was
// written before.
func (m *Member) Leading() bool { return m.leading.Load() }

// fail ends the member.
func (m *Member) fail(err error) {
	m.failOnce.Do(func() { m.failed <- err })
}

func (m *Member) setReady() { m.readied.Do(func() { close(m.ready) }) }

func (m *Member) config() *raft.Config {
	t := m.cfg.Timing
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(m.cfg.ID)
	c.HeartbeatTimeout = cmp.Or(t.Heartbeat, 850*time.Millisecond) // the next leader writes within a second
	c.ElectionTimeout = c.HeartbeatTimeout
	// Equal to the followers' timeout: no other member can lead before that, and a
	// shorter lease would end the leadership on a busy machine.
	c.LeaderLeaseTimeout = cmp.Or(t.Lease, c.HeartbeatTimeout)
	c.SnapshotThreshold = cmp.Or(t.SnapshotThreshold, 8192)
	c.SnapshotInterval = never // see keepShort
	c.TrailingLogs = cmp.Or(t.TrailingLogs, 10240)
	// Only matters after a lost request; see commitNotices.
	c.CommitTimeout = 100 * time.Millisecond
	c.MaxAppendEntries = 256 // proposals in flight that share an fsync
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false // it would not wait for the end of its goroutines
	c.Logger = newLogger(m.cfg.Logger)
	return c
}

// start creates the Raft node from the state on the disk.
func (m *Member) start(notify chan<- bool) error {
	c := m.config()
	if err := m.bootstrap(c); err != nil {
		return err
	}
	if err := settleLog(m.stores); err != nil {
		return fmt.Errorf("compare raft log with snapshots: %w", err)
	}
	c.NotifyCh = notify
	r, err := m.newRaft(c)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	m.raft = r
	m.leader.set("") // before requests are let in, which count their wait for a leader from here
	close(m.started)
	go m.receive()
	go m.keepShort()
	go m.probeDisk()
	go m.watchLeader(c.HeartbeatTimeout)
	if m.alone() { // it need not wait before its first election
		if err := m.checkTimeout(); err != nil {
			return errors.Join(fmt.Errorf("configure raft: %w", err), r.Shutdown().Error())
		}
	}
	m.observe()
	return nil
}

// newRaft returns an error if the disk fails: Raft panics when it cannot read an
// entry of its log at the start.
func (m *Member) newRaft(c *raft.Config) (r *raft.Raft, err error) {
	defer func() {
		if v := recover(); v != nil {
			failure, ok := v.(error)
			if _, bug := v.(runtime.Error); bug || !ok {
				panic(v)
			}
			r, err = nil, fmt.Errorf("read log: %w", failure)
		}
	}()
	return raft.NewRaft(c, &fsm{member: m}, &haltingLog{m.stores.Log, m}, &haltingStable{StableStore: m.stores.Stable, m: m}, &timedSnapshots{m.stores.Snapshots, m}, m.peers)
}

// bootstrap makes sure that there is a group to take part in.
func (m *Member) bootstrap(c *raft.Config) error {
	old, err := raft.HasExistingState(m.stores.Log, m.stores.Stable, m.stores.Snapshots)
	switch {
	case err != nil:
		return fmt.Errorf("look for raft state: %w", err)
	case old:
		return nil
	case !m.cfg.Bootstrap && m.solitary:
		return fmt.Errorf("start raft: there is no state in %s, and no other member to get it from", m.cfg.Dir)
	case !m.cfg.Bootstrap:
		return nil // the others will add it
	}
	self := raft.Server{ID: c.LocalID, Address: raft.ServerAddress(m.cfg.NodeID)}
	err = raft.BootstrapCluster(c, m.stores.Log, m.stores.Stable, m.stores.Snapshots, m.peers,
		raft.Configuration{Servers: []raft.Server{self}})
	if err != nil {
		return fmt.Errorf("bootstrap raft: %w", err)
	}
	return nil
}
