package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/exporter"
	"skep/admin/problems"
	"skep/appliance/datadir"
	"skep/appliance/hostos"
	"skep/appliance/imagehost"
	"skep/appliance/keystore"
	"skep/appliance/logstream"
	"skep/appliance/membership"
	"skep/appliance/nextboot"
	"skep/appliance/nodefile"
	"skep/appliance/pool"
	"skep/appliance/status"
	"skep/appliance/users"
	"skep/appliance/volumehost"
	"skep/exec/builder"
	"skep/exec/containers"
	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/exec/logs"
	"skep/exec/room"
	"skep/exec/tasks"
	"skep/exec/volumes"
	"skep/net/gossip"
	"skep/net/presence"
	"skep/pki/identity"
	"skep/pki/seal"
)

// node has the parts of a node. They are opened in the order of the fields.
type node struct {
	// cfg is the configuration that the process started with, file the one in effect.
	cfg    *config.Config
	file   *nodefile.File
	flaws  nodefile.Flaws
	logger *slog.Logger
	level  *slog.LevelVar

	dir        *datadir.Dir
	preUnlock  *identity.PreUnlockIdentity
	keys       *identity.Keystore
	membership *membership.Membership
	host       *status.Host
	nextBoot   *nextboot.Checker
	system     *hostos.System // nil unless the machine runs the OS image
	exe        string         // path of the program that starts containers
	exeReady   func() error
	journal    *eventlog.Journal
	recorder   *exporter.Recorder
	network    netStack
	links      machineLinks
	imageIndex *imagehost.Index
	images     *images.Store
	transfers  *transfer.Service
	volumes    *volumes.Store
	standalone *attachmentClient
	containers *containers.Engine
	builder    *builder.Builder
	tasks      *tasks.Executor
	volumeHost *volumehost.Host
	logs       *logstream.Server
	gossip     *gossip.Gossip
	// suspects tells the data plane which nodes are lost.
	suspects *presence.Filter
	api      *engine.API
	mux      *admin.Mux
	// peers serves the part of the API that managers may use.
	peers    http.Handler
	pool     *pool.Pool
	audits   auditLogs
	front    front
	revoked  *users.Revocations
	users    *users.List
	access   *users.Access
	keptLogs *logs.Kept
	// unlocked is set once the parts that need the keystore are open.
	unlocked  atomic.Bool
	unlockKey *keystore.Keeper
	// lost names the damaged files that the node replaced at its start.
	lost  []string
	disks status.Disks
	// files has the problems that are found by reading the disks.
	files  status.LastKnown[problems.Machine]
	clocks status.ClockOffsets
	pulls  status.PullFailures
	// room deletes spare data from a disk that fills up, and growth foresees when that will not be enough.
	room     *room.Owner
	growth   status.Growth
	releases imagehost.Releases
	// reporter sends the node's problems to the leader, through reports.
	reporter    *status.Reporter
	reports     *status.Exchange
	volumeUse   volumehost.UseQuery
	imageCopies imagehost.Copier
	maintenance *hostos.Maintenance
	shutdown    hostos.Shutdown
	// configuring is held during [node.Configure].
	configuring sync.Mutex
	// fatal receives an error after which the process must end at once.
	fatal chan error
}

// newNode returns a node of which no part is open yet.
func newNode(cfg *config.Config, logs io.Writer) *node {
	n := &node{cfg: cfg, level: levelOf(cfg), journal: eventlog.NewJournal(), recorder: exporter.NewRecorder(), fatal: make(chan error, 1)}
	n.logger = newLogger(cfg, n.level, logs)
	n.room = room.NewOwner(n.logger.With("part", "room"))
	n.flaws = nodefile.Flaws{Unused: func() string { return n.file.Problem() }, Logger: n.logger}
	n.front = front{Config: &cfg.Admin, Flaws: &n.flaws, Logger: n.logger.With("part", "admin")}
	n.front.tcp.opened = make(chan net.Listener, 1)
	return n
}

// live runs the node until ctx ends. Its containers keep running after that. The error is
// [nodefile.ErrRestart] if the process has to start again.
func (n *node) live(ctx context.Context) error {
	ctx, cancel := n.shutdown.Outlast(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { // outlives Run only if the disk hangs; the process ends then
		err := n.boot(ctx)
		if ctx.Err() == nil {
			err = n.prepareRestart(err)
		}
		n.close()
		ended <- err
	}()
	select {
	case err := <-ended:
		return n.addRemedy(err)
	case err := <-n.fatal:
		return n.addRemedy(err)
	}
}

// addRemedy adds to the node's last error what the operator can do.
func (n *node) addRemedy(err error) error {
	if n.dir == nil {
		return err
	}
	return membership.WayOut(err, n.dir.Join("raft"))
}

func (n *node) boot(ctx context.Context) error {
	err := n.openLocked(ctx)
	if n.access != nil {
		n.configureProcess(ctx)
		_ = n.Configure(ctx, n.file.Config()) // a failure is a flaw
	}
	if err == nil && hostos.Findings().Locked {
		return n.runWithoutData(ctx)
	}
	if errors.Is(err, identity.ErrLocked) {
		return n.runLocked(ctx, err)
	}
	if err == nil {
		err = n.openUnlocked(ctx)
	}
	if err != nil {
		return err
	}
	return n.runWithMachine(ctx, append(n.parts(), n.lockedParts()...))
}

// step opens one part of a node.
type step struct {
	name string
	do   func(context.Context) error
}

// openLocked opens the parts that a locked node has, too, and then the keystore. Its error
// is [identity.ErrLocked] if the node is locked.
func (n *node) openLocked(ctx context.Context) error {
	return n.open(ctx, []step{
		{"data directory", n.openDir},
		{"pre-unlock identity", n.openPreUnlock},
		{"next boot", n.openNextBoot},
		{"system", n.openSystem},
		{"users", n.openUsers},
		{"keystore", n.openKeys},
	})
}

// openRuntime opens the parts that run containers.
func (n *node) openRuntime(ctx context.Context) error {
	return n.open(ctx, []step{
		{"swarm", n.openMembership},
		{"runtime program", n.install},
		{"kernel", n.prepareKernel},
		{"network", n.network.Open},
		{"images", n.openImages},
		{"containers", n.openContainers},
		{"builder", n.openBuilder},
		{"room", n.openRoom},
	})
}

// openUnlocked opens the parts that need the keystore.
func (n *node) openUnlocked(ctx context.Context) error {
	if err := n.openRuntime(ctx); err != nil {
		return err
	}
	return n.open(ctx, []step{
		{"keeper", n.network.TakeOverNames},
		{"gossip", n.openGossip},
		{"admin API", n.openAPI},
		{"mounted sockets", func(ctx context.Context) error { return remountSockets(ctx, n.containers, n.cfg.Admin, n.logger) }},
	})
}

func (n *node) open(ctx context.Context, steps []step) error {
	for _, s := range steps {
		started := time.Now()
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		n.logger.DebugContext(ctx, "opened", "part", s.name, "took", time.Since(started))
	}
	return nil
}

// part is a part of the node that runs until ctx ends.
type part struct {
	name string
	run  func(context.Context) error
}

// lockedParts returns the parts that a locked node runs, too.
func (n *node) lockedParts() []part {
	return []part{{"admin API", n.serve}, {"system", n.followSystem}, {"node file", n.file.Run}, {"disks", n.watchDisks}}
}

// parts returns the other parts, which run once all is open.
func (n *node) parts() []part {
	return []part{
		{"networks", n.network.Own.Run},
		{"names", n.network.Names.Run},
		{"data plane", n.network.Plane.Run},
		{"packet filter", func(ctx context.Context) error { return n.network.Own.WatchFlushes(ctx, n.network.Plane.Flushed) }},
		{"tunnel", n.network.Tunnel.Run},
		{"floating addresses", n.network.Floating.Run},
		{"reach", n.network.Plane.WatchReach},
		{"proxy", n.network.Proxy.Run},
		{"suspects", n.suspects.Run},
		{"keeper", n.network.Keeper.Run},
		{"containers", n.containers.Run},
		{"runtime program", n.installEarly},
		{"builder", n.builder.Run},
		{"logs of ended tasks", n.keptLogs.Run},
		{"scratch space", n.volumeHost.Sweep},
		{"standalone", n.standalone.Run},
		{"swarm", func(ctx context.Context) error { return n.membership.Run(ctx, n.membershipParts()) }},
		{"gossip", n.gossip.Run},
		{"preload", n.preload},
		{"room", n.room.Run},
		{"growth", n.growth.Run},
		{"clocks", func(ctx context.Context) error { return n.clocks.Run(ctx, n.membership) }},
		{"reports", n.reporter.Run},
		{"users", n.access.Run},
		{"starts of problems", n.startsFile().Run},
		{"maintenance", n.endMaintenance},
	}
}

// run runs parts until ctx ends or one of them fails.
func run(ctx context.Context, parts []part) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range parts {
		g.Go(func() error {
			if err := p.run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func (n *node) openDir(context.Context) (err error) {
	if err = nextboot.CheckDataDir(n.cfg.DataDir); err != nil {
		return err
	}
	if n.dir, err = datadir.Open(n.cfg.DataDir); err != nil {
		return err
	}
	n.links = machineLinks{scope: n.dir.Scope(), network: &n.network, unlocked: &n.unlocked, logger: n.logger}
	n.audits = auditLogs{dir: n.dir, logger: n.logger}
	n.disks.DataDir = n.dir.Path()
	n.shutdown.SetAnnouncer(announcerOf(n))
	return nil
}

// openPreUnlock opens what the node needs to serve its operator before it is unlocked.
func (n *node) openPreUnlock(context.Context) (err error) {
	if n.preUnlock, err = identity.OpenPreUnlock(n.dir.Path()); err != nil {
		return err
	}
	if lost := n.preUnlock.Lost(); lost != "" {
		n.logger.Warn("started without a damaged file", "lost", lost)
		n.lost = append(n.lost, lost)
	}
	n.host, err = status.ReadHost(status.Build{Version: Version, Commit: Commit}, n.dir.Path(), n.cfg)
	return err
}

func (n *node) openKeys(context.Context) (err error) {
	n.keys, err = keystore.Open(n.dir, n.cfg)
	if errors.Is(err, seal.ErrDamaged) {
		return fmt.Errorf("%w: put the file back from a backup, or begin anew with skep reset", err)
	}
	return err
}

func (n *node) close() {
	n.front.Close()
	if n.volumeHost != nil {
		n.volumeHost.Stop()
	}
	for _, a := range []*admin.Audit{n.audits.main, n.audits.locked} {
		if a != nil {
			n.logClose("audit", a.Close())
		}
	}
	n.logClose("networks", n.network.Close())
	if n.keys != nil {
		n.logClose("keystore", n.keys.Close())
	}
	if n.preUnlock != nil {
		n.logClose("pre-unlock identity", n.preUnlock.Close())
	}
	if n.dir != nil {
		n.logClose("data directory", n.dir.Close())
	}
}

func (n *node) logClose(part string, err error) {
	if err != nil {
		n.logger.Warn("could not close", "part", part, "err", err)
	}
}
