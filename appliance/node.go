package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/dashboard"
	"skep/admin/engine"
	"skep/admin/exporter"
	"skep/admin/stack/compose"
	"skep/appliance/agent"
	"skep/appliance/clocks"
	"skep/appliance/datadir"
	"skep/appliance/hostinfo"
	"skep/appliance/imagegc"
	"skep/appliance/imageshare"
	"skep/appliance/keyrotation"
	"skep/appliance/logstream"
	"skep/appliance/maintenance"
	"skep/appliance/manager/imageindex"
	"skep/appliance/membership"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/convert"
	"skep/appliance/pool"
	"skep/appliance/pulls"
	"skep/appliance/remount"
	"skep/appliance/reports"
	"skep/appliance/revocation"
	"skep/appliance/standalone"
	"skep/appliance/upgrade"
	"skep/exec/builder"
	"skep/exec/containers"
	"skep/exec/embedded"
	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/exec/shim"
	"skep/exec/tasks"
	"skep/exec/volumes"
	"skep/net/gossip"
	"skep/net/presence"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/object"
)

// node has the parts of a node. They are opened in the order of the fields.
type node struct {
	// cfg is the configuration that the process started with, file the one in effect.
	cfg    *config.Config
	file   *nodefile.File
	flaws  flaws
	logger *slog.Logger
	level  *slog.LevelVar

	dir        *datadir.Dir
	preUnlock  *identity.PreUnlockIdentity
	keys       *identity.Keystore
	membership *membership.Membership
	host       *hostinfo.Host
	system     *osImage // nil unless the machine runs the OS image
	exe        string   // path of the program that starts containers
	exeReady   func() error
	journal    *engine.Journal
	recorder   *exporter.Recorder
	network    network
	imageIndex *imageindex.Index
	images     *images.Store
	transfers  *transfer.Service
	volumes    *volumes.Store
	standalone *standalone.Client
	containers *containers.Engine
	builder    *builder.Builder
	tasks      *tasks.Executor
	logs       *logstream.Server
	gossip     *gossip.Gossip
	api        *engine.API
	mux        *admin.Mux
	// peers serves the part of the API that managers may use.
	peers http.Handler
	pool  *pool.Pool
	audit *admin.Audit
	// lockedAudit records requests before the node was unlocked; nil if it was not locked.
	lockedAudit *admin.Audit
	handler     switched
	gate        admin.Gate
	revoked     *revocation.List
	listeners   []net.Listener
	// listening are the addresses of listeners.
	listening []config.Listener
	// unlocked is set once the parts that need the keystore are open.
	unlocked atomic.Bool
	// keyFile is held while [keptKey] changes.
	keyFile sync.Mutex
	// poolListeners has the socket of the pool, if the API has one.
	poolListeners []net.Listener
	// lost names the damaged files that the node replaced at its start.
	lost   []string
	clocks clocks.Offsets
	pulls  pulls.Failures
	// oldImages removes unused images from a disk that fills up.
	oldImages imagegc.Collector
	// reporter sends the node's problems to the leader; board has those of all nodes while it leads.
	reporter    *reports.Reporter
	board       reports.Board
	maintenance *maintenance.Node
	unit        maintenance.Unit
	// fatal receives an error after which the process must end at once.
	fatal chan error
}

// live runs the node until ctx ends. Its containers keep running after that. The error is
// [nodefile.ErrRestart] if the process has to start again.
func (n *node) live(ctx context.Context) error {
	ctx, cancel := n.unit.ThroughReboot(ctx)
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
	if n.revoked != nil {
		n.configureProcess(ctx)
		_ = n.Configure(ctx, n.file.Config()) // a failure is a flaw
	}
	if err == nil && machineFindings().Locked {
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
	parts := append(n.parts(), n.lockedParts()...)
	if upgrade.OnImage() {
		return n.runWithMachine(ctx, parts)
	}
	return n.run(ctx, parts)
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
		{"system", n.openSystem},
		{"revoked users", n.openRevoked},
		{"keystore", n.openKeys},
	})
}

// openRuntime opens the parts that run containers.
func (n *node) openRuntime(ctx context.Context) error {
	return n.open(ctx, []step{
		{"swarm", n.openMembership},
		{"runtime program", n.install},
		{"kernel", n.prepareKernel},
		{"network", n.openNetworks},
		{"images", n.openImages},
		{"containers", n.openContainers},
		{"builder", n.openBuilder},
	})
}

// openUnlocked opens the parts that need the keystore.
func (n *node) openUnlocked(ctx context.Context) error {
	if err := n.openRuntime(ctx); err != nil {
		return err
	}
	return n.open(ctx, []step{
		{"keeper", n.takeOverNames},
		{"gossip", n.openGossip},
		{"admin API", n.openAPI},
		{"mounted sockets", func(ctx context.Context) error { return remount.Sockets(ctx, n.containers, n.cfg.Admin, n.logger) }},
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
	return []part{{"admin API", n.serve}, {"system", n.followSystem}, {"node file", n.file.Run}}
}

// parts returns the other parts, which run once all is open.
func (n *node) parts() []part {
	return append(n.network.run(), []part{
		{"containers", n.containers.Run},
		{"runtime program", n.installEarly},
		{"builder", n.builder.Run},
		{"standalone", n.standalone.Run},
		{"swarm", func(ctx context.Context) error { return n.membership.Run(ctx, n.membershipParts()) }},
		{"gossip", n.gossip.Run},
		{"preload", n.preload},
		{"old images", n.collectImages},
		{"clocks", func(ctx context.Context) error { return n.clocks.Run(ctx, n.membership) }},
		{"reports", n.reporter.Run},
		{"maintenance", n.endMaintenance},
	}...)
}

func (n *node) run(ctx context.Context, parts []part) error {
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
	n.dir, err = datadir.Open(n.cfg.DataDir)
	return err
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
	n.host, err = hostinfo.Read(hostinfo.Build{Version: Version, Commit: Commit}, n.dir.Scope(), n.dir.Path(), n.cfg)
	return err
}

func (n *node) openKeys(context.Context) (err error) {
	n.keys, err = n.openKeystore()
	if errors.Is(err, seal.ErrDamaged) {
		return fmt.Errorf("%w: put the file back from a backup, or begin anew with skep reset", err)
	}
	return err
}

// links returns the machine's network links, without those that the node made.
func (n *node) links() ([]membership.Link, error) {
	return membership.MachineLinks(n.ownsLink)
}

func (n *node) ownsLink(name string) bool {
	return strings.Contains(name, n.dir.Scope()) || n.network.own != nil && n.network.own.HasBridge(name)
}

// install installs the program that starts containers: the small one embedded in this
// binary, or else the binary itself.
func (n *node) install(context.Context) (err error) {
	var program shim.Program = shim.Self{}
	if p, ok := embedded.Find(); ok {
		program = p
	}
	n.exe, n.exeReady, err = shim.Install(n.dir.Join("bin"), Version, program)
	return err
}

// installEarly does not leave the installation to the first container: the disk may be full by then.
func (n *node) installEarly(ctx context.Context) error {
	n.network.kernel() // a node with one processor answers first
	if err := n.exeReady(); err != nil {
		n.logger.WarnContext(ctx, "could not install the program that starts containers", "err", err)
	}
	return nil
}

func (n *node) openImages(context.Context) (err error) {
	// [node.Configure] reports their errors.
	hosts, _ := convert.RegistryHosts(n.cfg.Registries)
	policy, _ := convert.TrustPolicy(n.cfg.Images.Trust)
	n.imageIndex = n.newImageIndex()
	n.images, err = images.Open(images.Config{
		Dir:     n.dir.Join("images"),
		Hello:   func() string { return "/proc/self/exe" }, // also when its path holds a newer one
		InUse:   n.usersOf,
		Publish: n.journal.Publish,
		Logger:  n.logger.With("part", "images"),
	})
	if err != nil {
		return err
	}
	n.transfers = transfer.New(n.images, transfer.Config{
		Source:     imageshare.NewClient(imageshare.ClientConfig{Dialer: n.membership.Dialer(), Leader: n.membership.Leader}),
		Registries: hosts,
		Trust:      policy,
		Logger:     n.logger.With("part", "images"),
	})
	n.volumes, err = volumes.Open(volumes.Config{Dir: n.dir.Join("volumes"), Publish: n.journal.Publish, Logger: n.logger.With("part", "volumes")})
	return err
}

func (n *node) openContainers(ctx context.Context) (err error) {
	n.standalone = standalone.NewClient(standalone.Config{Managers: n.membership, Logger: n.logger.With("part", "standalone")})
	defaults, unmet := convert.ContainerDefaults(n.cfg)
	n.noteFlaw(ctx, "containers.ulimits", unmet)
	n.containers, err = containers.Open(ctx, containers.Config{
		Dir:                   n.dir.Join("containers"),
		RunDir:                n.dir.Join("run"),
		Exe:                   n.exe,
		ExeReady:              n.exeReady,
		CgroupParent:          n.dir.Cgroup(),
		Images:                n.images,
		Admit:                 n.transfers.Admit,
		Networks:              n.network.plane,
		LocalNetworks:         n.network.own,
		StandaloneAttachments: n.standalone,
		Volumes:               n.volumes,
		Sealer:                n.keys.Keyring(),
		Defaults:              defaults,
		Publish:               n.journal.Publish,
		Started:               n.network.keeper.ContainerStarted,
		Logger:                n.logger.With("part", "containers"),
	})
	if err != nil {
		return err
	}
	n.tasks = &tasks.Executor{
		Containers: n.containers,
		Images:     n.pulls.ForTasks(n.images, n.transfers),
		Logs:       n.containers,
		Resources:  n.host.GenericResources(),
		Description: func(context.Context) (swarm.NodeDescription, error) {
			return n.host.Describe(n.membership.TLSInfo()), nil
		},
		Logger: n.logger.With("part", "tasks"),
	}
	n.maintenance = &maintenance.Node{Swarm: n.membership, Containers: n.containers, Logger: n.logger}
	n.logs = logstream.NewServer(n.tasks, n.logger.With("part", "logs"))
	return nil
}

// newKeyRotation returns the rotation of the keystore's keys, with the parts that are
// sealed whether the node is in a swarm or not.
func (n *node) newKeyRotation() *keyrotation.Rotation {
	return &keyrotation.Rotation{
		Keys: n.keys,
		Parts: []membership.Sealed{
			{Name: "containers", Reseal: n.containers.Reseal},
			{Name: "audit", Reseal: func(ctx context.Context) error { return n.audit.Reseal(ctx) }},
		},
		Changed: n.keepUnlockKey,
		Logger:  n.logger.With("part", "keys"),
	}
}

func (n *node) openMembership(context.Context) error {
	n.membership = membership.New(membership.Config{
		File:   n.cfg.Swarm,
		Dir:    n.dir.Path(),
		Keys:   n.keys,
		Links:  n.links,
		Fatal:  func(err error) { n.fatal <- err },
		Logger: n.logger.With("part", "swarm"),
	})
	n.reporter = n.newReporter()
	return nil
}

// membershipParts returns the parts of the node that the membership drives.
func (n *node) membershipParts() membership.Parts {
	return membership.Parts{
		Executor:    executor{n.tasks},
		DataPlane:   n.network.plane,
		Leaving:     n.containers.LeaveSwarm,
		Describe:    n.host.Describe,
		Serve:       n.serveManagers,
		SendImages:  sendImages(n.images),
		Images:      n.imageIndex.Set,
		Gossip:      func(m membership.Gossip) { n.gossip.Set(gossipAs(m)) },
		Ask:         presence.Asker{Port: gossip.Port}.Ask,
		Routes:      n.controlRoutes(),
		Rekey:       n.newKeyRotation().Run,
		Committed:   n.recorder.Committed,
		Scheduled:   n.recorder.Scheduled,
		Rescheduler: n.pool.Reschedule,
		WithReplica: []func(context.Context, store.Proposer) error{n.journal.Watch, n.recorder.Watch, n.pool.Run},
	}
}

func (n *node) openAPI(ctx context.Context) (err error) {
	n.api, err = engine.New(engine.Config{
		Swarm:            n.swarmAPI(),
		Backups:          n.membership,
		Containers:       n.containers,
		Builder:          n.builder,
		Files:            n.containers,
		Images:           n.pulls.ForUsers(n.images, n.transfers),
		Volumes:          n.volumes,
		NamedVolumes:     n.serviceVolumes,
		Networks:         n.network.plane,
		LocalNetworks:    n.network.own,
		NetworksPrepared: n.network.prepared.Load,
		Machine:          n.machine,
		Reports:          n.otherNodes,
		Readdress:        n.membership.Readdress,
		ReadCompose:      compose.Read,
		OS:               n.os(),
		MachineRoutes:    append(n.machineRoutes(), n.revoked.Routes(n.membership)...),
		Volatile:         inMemory,
		TaskLogs:         n.newLogReader(),
		Host:             n.host,
		Events:           n.journal,
		Connect:          n.membership.Connect,
		Trust:            n.checkTrust,
		ResolveImage:     n.transfers.Resolve,
		TaggedAt:         n.transfers.TaggedAt,
		LocalExecOnly:    n.cfg.Admin.LocalExecOnly,
		Version:          Version,
		Logger:           n.logger.With("part", "api"),
	})
	if err != nil {
		return err
	}
	if n.audit, err = n.openAudit("audit", n.keys.Keyring()); err != nil {
		return err
	}
	n.mux, err = admin.NewMux(admin.MuxConfig{
		Routes: append(append(n.api.Routes(), dashboard.Routes()...), admin.Health(n.healthy), n.metricsRoute()),
		Audit:  n.audit,
		Hosts:  n.hosts(),
		Logger: n.logger.With("part", "admin"),
	})
	if err != nil {
		return err
	}
	if n.peers, err = n.newPeers(); err != nil {
		return err
	}
	if n.system != nil {
		n.system.health.Store(new(n.membership.Healthy))
	}
	handler, err := n.openPool(n.api.Versioned(n.mux))
	if err != nil {
		return err
	}
	n.unlocked.Store(true)
	_ = n.Configure(ctx, n.file.Config()) // a failure is a flaw
	n.handler.set(handler)
	return n.listen(ctx)
}

// openAudit opens an audit log. A damaged one is renamed and a new one begun: nothing may
// be appended to a log that cannot be verified.
func (n *node) openAudit(name string, seal admin.Sealer) (*admin.Audit, error) {
	dir := n.dir.Join(name)
	a, err := admin.OpenAudit(dir, seal)
	if !errors.Is(err, admin.ErrDamaged) {
		return a, err
	}
	aside := fmt.Sprintf("%s.damaged-%d", dir, time.Now().Unix())
	if moved := os.Rename(dir, aside); moved != nil {
		return nil, errors.Join(err, moved)
	}
	n.logger.Warn("started a new audit log", "damaged", dir, "err", err, "kept", aside)
	return admin.OpenAudit(dir, seal)
}

// ready returns nil when the node has found its containers again and is in its swarm, if
// it has one.
func (n *node) ready() error {
	select {
	case <-n.membership.Settled():
		return nil
	default:
	}
	if err := n.membership.Trouble(); err != nil {
		return fmt.Errorf("the swarm is not ready: %w", err)
	}
	return errors.New("the swarm is not ready")
}

func (n *node) close() {
	for _, l := range append(n.poolListeners, n.listeners...) {
		_ = l.Close()
	}
	for _, a := range []*admin.Audit{n.audit, n.lockedAudit} {
		if a != nil {
			n.logClose("audit", a.Close())
		}
	}
	n.logClose("networks", n.network.close())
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

// containerName returns a container's name for the network. The network opens before the
// containers.
func (n *node) containerName(ctx context.Context, id string) string {
	if n.containers == nil {
		return ""
	}
	c, err := n.containers.Inspect(ctx, id, false)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(c.Name, "/")
}

// usersOf returns the containers that keep an image from being removed.
func (n *node) usersOf(imageID string) []images.User {
	if n.containers == nil {
		return nil
	}
	return n.containers.ImageUsers(imageID)
}

// preload loads the images that the node file names, unless they are here already.
func (n *node) preload(ctx context.Context) error {
	for _, path := range n.cfg.Images.Preload {
		if err := n.transfers.LoadDir(ctx, path); err != nil {
			// The node works without them. Tasks that need them report it.
			n.logger.ErrorContext(ctx, "could not preload images", "path", path, "err", err)
		}
	}
	return nil
}

// endMaintenance informs the managers that the node is back, if it runs the OS image or
// under systemd, and so may have been drained for a restart.
func (n *node) endMaintenance(ctx context.Context) error {
	if n.system == nil {
		if !n.unit.Started() {
			return nil
		}
		n.unit.DrainOnReboot(n.maintenance)
	}
	return n.maintenance.End(ctx)
}

// executor adapts tasks.Executor to [agent.Executor].
type executor struct{ *tasks.Executor }

// Controller returns the controller of one task.
func (e executor) Controller(a *object.Assignment) (agent.Controller, error) {
	c, err := e.Executor.Controller(a)
	if err != nil {
		return nil, err
	}
	return c, nil
}
