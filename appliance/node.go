package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"skep/admin/config"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/exporter"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/features"
	"skep/appliance/hostos"
	"skep/appliance/keystore"
	"skep/appliance/parts"
	"skep/appliance/parts/access"
	"skep/appliance/parts/configure"
	"skep/appliance/parts/diagnosis"
	"skep/appliance/parts/front"
	"skep/appliance/parts/imagestore"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/parts/network"
	"skep/appliance/parts/workloads"
	"skep/appliance/pool"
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

	machine    *machine.Machine  // the data directory, the node file and the host
	member     *member.Member    // the keystore and the swarm membership
	front      *front.Front      // the listeners of the admin API
	admission  *access.Admission // which users may call the API
	audits     *access.AuditLogs
	network    *network.Network
	images     *imagestore.Images
	workloads  *workloads.Workloads  // containers, tasks, volumes and builds
	diagnosis  *diagnosis.Diagnosis  // finds the problems that "skep status" shows
	configurer *configure.Configurer // applies changes of the node file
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

// newNode lists the parts of a node, each after those that it depends on. Nothing is opened yet.
func newNode(cfg *config.Config, logs io.Writer) *node {
	level := configure.LevelOf(cfg)
	logger := newLogger(cfg, level, logs)
	n := &node{logger: logger, journal: eventlog.NewJournal(), recorder: exporter.NewRecorder(), fatal: make(chan error, 1), stops: newStopHolds()}

	n.machine = machine.New(cfg, machine.Build{Version: Version, Commit: Commit, UpdateKey: UpdateKey}, logger)
	n.member = new(member.Member)
	n.front = front.New(n.machine, n.member, logger)
	n.admission = access.NewAdmission(n.machine, n.member, n.front, logger)
	n.audits = access.NewAuditLogs(n.machine)
	n.network = network.New(n.machine, n.member, n.journal, logger)
	n.images = imagestore.New(n.machine, n.member, n.journal, logger)
	n.workloads = workloads.New(n.machine, n.member, n.network, n.images, n.journal, logger)
	n.configurer = configure.New(n.machine, n.member, n.front, n.admission, n.images, level)
	n.diagnosis = diagnosis.New(diagnosis.Subjects{
		Machine: n.machine, Member: n.member, Front: n.front, Admission: n.admission, Audits: n.audits,
		Network: n.network, Images: n.images, Workloads: n.workloads,
	}, logger)
	n.history = n.newHistory()
	return n
}

// runAndClose runs the node until ctx is done or a part fails, and then closes it. Containers keep running
// afterwards. It returns [nodefile.ErrRestart] if the process must be restarted.
func (n *node) runAndClose(ctx context.Context) error {
	// If the machine shuts down, the node keeps running until it has handed its volumes over to other nodes.
	ctx, cancel := n.machine.Shutdown.Outlast(ctx)
	defer cancel()
	ctx, cancelHeld := n.stops.outlast(ctx)
	defer cancelHeld()
	ended := make(chan error, 1)
	go func() { // outlives this call only after a fatal error, and then the process exits
		err := n.boot(ctx)
		if ctx.Err() == nil {
			err = n.prepareRestart(err)
		} else {
			n.machine.AnnounceStop(ctx)
		}
		n.close()
		ended <- err
	}()
	select {
	case err := <-ended:
		return n.machine.AddRemedy(err)
	case err := <-n.fatal:
		return n.machine.AddRemedy(err)
	}
}

// boot opens the node and runs it in one of three modes: with a locked data partition (only on the OS image), with a
// locked keystore, or normally.
func (n *node) boot(ctx context.Context) error {
	err := n.openLocked(ctx)
	// Apply the node file even if the keystore did not open, because a locked node needs its settings too.
	if n.admission.Access != nil {
		n.configurer.ConfigureProcess(ctx)
		_ = n.configurer.Configure(ctx, n.machine.File.Config()) // Configure reports failures as problems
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
		{"data directory", n.machine.OpenDir},
		{"pre-unlock identity", n.machine.OpenPreUnlock}, // the API's TLS certificate
		{"next boot", n.openNextBoot},                    // what the node remembers of earlier boots
		{"system", n.machine.OpenSystem},                 // only on the OS image
		{"users", n.admission.Open},
		{"keystore", n.openKeys},
	})
}

// openRuntime opens the parts that run containers.
func (n *node) openRuntime(ctx context.Context) error {
	return n.open(ctx, []step{
		{"swarm", n.openMembership},
		{"runtime program", n.workloads.Install}, // the binary that starts containers
		{"kernel", n.network.Prepare},
		{"network", n.network.Open},
		{"images", n.images.Open},
		{"images", n.workloads.OpenVolumes},
		{"containers", n.workloads.OpenContainers},
		{"builder", n.workloads.OpenBuilder},
		{"room", n.workloads.OpenRoom}, // registers the data that may be deleted to free disk space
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
		{"mounted sockets", n.workloads.RemountSockets},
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
	return []parts.Loop{
		parts.NewLoop("admin API", n.serve), parts.NewLoop("system", n.machine.RunOSImageParts), parts.NewLoop("node file", n.machine.File.Run),
		parts.NewLoop("disks", n.diagnosis.WatchDisks), parts.NewLoop("metadata", n.machine.Metadata.Run),
	}
}

// loops returns those that run only once the node is unlocked and fully open.
func (n *node) loops() []parts.Loop {
	return slices.Concat(n.machine.Loops(), n.network.Loops(), n.workloads.Loops(), n.diagnosis.Loops(), n.added.Loops, []parts.Loop{
		parts.NewLoop("swarm", func(ctx context.Context) error { return n.member.Membership.Run(ctx, n.membershipParts()) }),
		parts.NewLoop("preload", n.images.Preload),
		parts.NewLoop("users", n.admission.Access.Run),
	})
}

// openKeys opens the keystore, using the inherited unlock key if it is locked.
func (n *node) openKeys(context.Context) (err error) {
	if key := keystore.TakeOver(n.machine.Dir.Join("run")); key != nil {
		n.inheritedKey = key // left in a file by version 1.1 or older, when its binary was upgraded in place
	}
	n.member.Keys, err = keystore.Open(n.machine.Dir, n.machine.Config, n.inheritedKey)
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
	n.workloads.Close()
	n.audits.Close()
	n.machine.LogClose("networks", n.network.Close())
	if n.member.Keys != nil {
		n.machine.LogClose("keystore", n.member.Keys.Close())
	}
	n.machine.Close()
}

// runUntilShutdown runs the parts of an unlocked node.
//
// On the OS image it also handles a shutdown of the machine. It first tells the swarm, so that other nodes take over
// the tasks at once, and then stops the containers. The parts must keep running while the swarm is told, so they get
// a context that is cancelled only after that.
func (n *node) runUntilShutdown(ctx context.Context, loops []parts.Loop) error {
	if !upgrade.OnImage() {
		return parts.Run(ctx, loops)
	}
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		if n.machine.Shutdown.Signalled() {
			n.member.Membership.Farewell(inner)
		}
		cancel()
	})
	defer stop()
	err := parts.Run(inner, loops)
	if !n.machine.Shutdown.Signalled() {
		return err // the machine stays up and the node is restarted, so the containers keep running
	}
	// The extra seconds let the kernel clean up containers that had to be killed.
	ending, done := context.WithTimeout(context.WithoutCancel(ctx), initctl.LongestGrace+5*time.Second)
	defer done()
	return errors.Join(err, n.workloads.Containers.Halt(ending, initctl.LongestGrace))
}
