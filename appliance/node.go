package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/exporter"
	"skep/appliance/features"
	"skep/appliance/hostos"
	"skep/appliance/keystore"
	"skep/appliance/nodefile"
	"skep/appliance/parts"
	"skep/appliance/pool"
	"skep/exec/room"
	"skep/pki/identity"
	"skep/pki/seal"
)

// This file has the life cycle of the daemon: it opens the components in dependency order, runs them until one fails or
// the daemon is stopped, and closes them.
//
// Startup has two stages, because the keystore, which has the keys for the node's other files, may be locked until an
// operator enters the swarm's unlock key (autolock). The first stage opens only what is needed to serve the API through
// which that key arrives. The node file is the node's configuration file, and the OS image is Skep's own Linux.

// node is a running Skep daemon. It opens its components ("parts") in order, connects them to the API and to the
// swarm, and runs them.
type node struct {
	logger   *slog.Logger
	journal  *eventlog.Journal
	recorder *exporter.Recorder

	machine    *machine   // the data directory, the node file and the host
	member     *member    // the keystore and the swarm membership
	front      *front     // the listeners of the admin API
	admission  *admission // which users may call the API
	audits     *auditLogs
	network    *netStack
	images     *imageParts
	workloads  *workloads  // containers, tasks, volumes and builds
	diagnosis  *diagnosis  // finds the problems that "skep status" shows
	configurer *configurer // applies changes of the node file
	history    *features.History
	// added is the work of the features.
	added features.Work

	api *engine.API
	// peers serves the part of the API that managers may use.
	peers http.Handler
	pool  *pool.Pool

	// inheritedKey is the unlock key that the node's previous process passed on, so that an automatic restart does
	// not lock the node. It is cleared once it has been tried on the keystore.
	inheritedKey seal.Secret
	stops        stopHolds
	// fatal receives an error after which the process must exit at once, without closing its parts.
	fatal chan error
}

// newNode creates a node and wires its parts together. Nothing is opened yet.
func newNode(cfg *config.Config, logs io.Writer) *node {
	level := levelOf(cfg)
	logger := newLogger(cfg, level, logs)
	m := &machine{cfg: cfg, room: room.NewOwner(logger.With("part", "room")), logger: logger}
	n := &node{
		machine: m, member: new(member), network: new(netStack), audits: &auditLogs{machine: m},
		logger: logger, journal: eventlog.NewJournal(), recorder: exporter.NewRecorder(), fatal: make(chan error, 1),
		stops: newStopHolds(),
	}
	m.flaws = nodefile.Flaws{Unused: func() string { return m.file.Problem() }, Logger: logger}
	m.links = machineLinks{network: n.network, unlocked: &n.member.unlocked, logger: logger}
	n.front = &front{Config: &cfg.Admin, Flaws: &m.flaws, Identity: n.apiIdentity, Logger: logger.With("part", "admin")}
	n.front.tcp.opened = make(chan net.Listener, 1)
	n.admission = &admission{machine: m, member: n.member, front: n.front, logger: logger}
	n.images = &imageParts{machine: m, member: n.member, journal: n.journal, logger: logger.With("part", "images")}
	n.workloads = &workloads{machine: m, member: n.member, network: n.network, images: n.images, journal: n.journal, logger: logger}
	n.history = features.NewHistory(logger.With("part", "history"))
	if cfg.KeepsHistory() {
		n.workloads.exited = n.history.Exited
	}
	m.room.OnDelete = n.history.Events().Deleted
	n.workloads.publish = func(e events.Message) {
		n.journal.Publish(e)
		n.history.Observe(e)
	}
	n.images.inUse = n.workloads.usersOf
	n.diagnosis = &diagnosis{
		machine: m, member: n.member, front: n.front, admission: n.admission, audits: n.audits,
		network: n.network, images: n.images, workloads: n.workloads, logger: logger,
	}
	n.configurer = &configurer{machine: m, member: n.member, front: n.front, admission: n.admission, images: n.images, level: level, logger: logger}
	return n
}

// runAndClose runs the node until ctx is done or a part fails, and then closes it. Containers keep running
// afterwards. It returns [nodefile.ErrRestart] if the process must be restarted.
func (n *node) runAndClose(ctx context.Context) error {
	// If the machine shuts down, the node keeps running until it has handed its volumes over to other nodes.
	ctx, cancel := n.machine.shutdown.Outlast(ctx)
	defer cancel()
	ctx, cancelHeld := n.stops.outlast(ctx)
	defer cancelHeld()
	ended := make(chan error, 1)
	go func() { // outlives this call only after a fatal error, and then the process exits
		err := n.boot(ctx)
		if ctx.Err() == nil {
			err = n.prepareRestart(err)
		} else {
			n.machine.announceStop(ctx)
		}
		n.close()
		ended <- err
	}()
	select {
	case err := <-ended:
		return n.machine.addRemedy(err)
	case err := <-n.fatal:
		return n.machine.addRemedy(err)
	}
}

// boot opens the node and runs it in one of three modes: with a locked data partition (only on the OS image), with a
// locked keystore, or normally.
func (n *node) boot(ctx context.Context) error {
	err := n.openLocked(ctx)
	// Apply the node file even if the keystore did not open, because a locked node needs its settings too.
	if n.admission.access != nil {
		n.configurer.configureProcess(ctx)
		_ = n.configurer.Configure(ctx, n.machine.file.Config()) // Configure reports failures as problems
	}
	if err == nil && hostos.Findings().Locked {
		return n.runWithLockedDisk(ctx)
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
	return n.runUntilShutdown(ctx, append(n.loops(), n.lockedLoops()...))
}

// step opens one part of a node.
type step struct {
	name string
	do   func(context.Context) error
}

// openLocked opens the parts that need no keys, which a locked node has too, and then tries the keystore. It returns
// [identity.ErrLocked] if the keystore needs the unlock key.
func (n *node) openLocked(ctx context.Context) error {
	return n.open(ctx, []step{
		{"data directory", n.machine.openDir},
		{"pre-unlock identity", n.machine.openPreUnlock}, // the API's TLS certificate
		{"next boot", n.openNextBoot},                    // what the node remembers of earlier boots
		{"system", n.machine.openSystem},                 // only on the OS image
		{"users", n.admission.open},
		{"keystore", n.openKeys},
	})
}

// openRuntime opens the parts that run containers.
func (n *node) openRuntime(ctx context.Context) error {
	return n.open(ctx, []step{
		{"swarm", n.openMembership},
		{"runtime program", n.workloads.install}, // the binary that starts containers
		{"kernel", n.prepareKernel},
		{"network", n.network.Open},
		{"images", n.images.open},
		{"images", n.workloads.openVolumes},
		{"containers", n.workloads.openContainers},
		{"builder", n.workloads.openBuilder},
		{"room", n.workloads.openRoom}, // registers the data that may be deleted to free disk space
	})
}

// openUnlocked opens the parts that need the keystore.
func (n *node) openUnlocked(ctx context.Context) error {
	if err := n.openRuntime(ctx); err != nil {
		return err
	}
	return n.open(ctx, []step{
		{"keeper", n.network.TakeOverNames}, // takes DNS back from the process that served it meanwhile
		{"gossip", n.network.OpenGossip},
		{"history", n.openHistory},
		{"admin API", n.openAPI},
		{"mounted sockets", func(ctx context.Context) error {
			return remountSockets(ctx, n.workloads.containers, n.machine.cfg.Admin, n.logger)
		}},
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

// lockedLoops returns the loops that always run, even while the node is locked.
func (n *node) lockedLoops() []parts.Loop {
	return []parts.Loop{parts.NewLoop("admin API", n.serve), parts.NewLoop("system", n.machine.runOSImageParts), parts.NewLoop("node file", n.machine.file.Run), parts.NewLoop("disks", n.diagnosis.watchDisks)}
}

// loops returns those that run only once the node is unlocked and fully open.
func (n *node) loops() []parts.Loop {
	return append([]parts.Loop{
		parts.NewLoop("networks", n.network.Own.Run),
		parts.NewLoop("names", n.network.Names.Run),      // DNS for containers
		parts.NewLoop("data plane", n.network.Plane.Run), // the swarm's networks
		// Restores the nftables rules if another program deletes them.
		parts.NewLoop("packet filter", func(ctx context.Context) error { return n.network.Own.WatchFlushes(ctx, n.network.Plane.Flushed) }),
		parts.NewLoop("tunnel", n.network.Tunnel.Run), // WireGuard
		parts.NewLoop("floating addresses", n.network.Floating.Run),
		// Finds the nodes whose tasks cannot be reached from here.
		parts.NewLoop("reach", func(ctx context.Context) error { return n.network.Plane.WatchReach(ctx, n.member.refreshDescription) }),
		parts.NewLoop("suspects", n.network.Suspects.Run), // tells the data plane which nodes are lost
		parts.NewLoop("keeper", n.network.Keeper.Run),     // the helper process that outlives this one
		parts.NewLoop("containers", n.workloads.containers.Run),
		parts.NewLoop("runtime program", n.workloads.installEarly),
		parts.NewLoop("builder", n.workloads.builder.Run),
		parts.NewLoop("logs of ended tasks", n.workloads.keptLogs.Run),
		parts.NewLoop("standalone", n.workloads.standalone.Run),
		parts.NewLoop("swarm", func(ctx context.Context) error { return n.member.membership.Run(ctx, n.membershipParts()) }),
		parts.NewLoop("gossip", n.network.Gossip.Run),
		parts.NewLoop("preload", n.images.preload),    // loads the images that the node file names
		parts.NewLoop("room", n.machine.room.Run),     // frees disk space
		parts.NewLoop("growth", n.machine.growth.Run), // predicts when the disks will be full
		// Compares this node's clock with the managers'.
		parts.NewLoop("clocks", func(ctx context.Context) error { return n.diagnosis.clocks.Run(ctx, n.member.membership) }),
		parts.NewLoop("reports", n.diagnosis.reporter.Run), // sends the node's problems to the leader
		parts.NewLoop("users", n.admission.access.Run),
		parts.NewLoop("starts of problems", n.diagnosis.startsFile().Run), // saves when each problem began
		parts.NewLoop("maintenance", n.workloads.endMaintenance),          // undoes the drain from before a reboot
	}, n.added.Loops...)
}

// openKeys opens the keystore, using the inherited unlock key if it is locked.
func (n *node) openKeys(context.Context) (err error) {
	if key := keystore.TakeOver(n.machine.dir.Join("run")); key != nil {
		n.inheritedKey = key // left in a file by version 1.1 or older, when its binary was upgraded in place
	}
	n.member.keys, err = keystore.Open(n.machine.dir, n.machine.cfg, n.inheritedKey)
	// The key has either worked or is wrong. After any other error it may still be right, so it is kept for the next
	// process.
	if err == nil || errors.Is(err, identity.ErrLocked) {
		n.inheritedKey = nil
	}
	if errors.Is(err, seal.ErrDamaged) {
		return fmt.Errorf("%w: restore the file from a backup, or erase the node's data with 'skep reset'", err)
	}
	return err
}

// close closes the parts that are open. Startup may have failed at any step, so some may be nil.
func (n *node) close() {
	n.front.Close()
	if n.workloads.volumeHost != nil {
		n.workloads.volumeHost.Stop()
	}
	for _, a := range []*admin.Audit{n.audits.main, n.audits.locked} {
		if a != nil {
			n.machine.logClose("audit", a.Close())
		}
	}
	n.machine.logClose("networks", n.network.Close())
	if n.member.keys != nil {
		n.machine.logClose("keystore", n.member.keys.Close())
	}
	if n.machine.preUnlock != nil {
		n.machine.logClose("pre-unlock identity", n.machine.preUnlock.Close())
	}
	if n.machine.dir != nil {
		n.machine.logClose("data directory", n.machine.dir.Close())
	}
}
