package boot

import (
	"context"
	"errors"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/netsetup"
	"skep/appliance/boot/seed"
	"skep/appliance/nodefile"
	"skep/net/modules"
)

// machine is the state of the boot. A step fills fields that later steps use.
type machine struct {
	version  string
	journal  *journal
	args     arguments // of the kernel
	loader   *modules.Loader
	events   *events
	disk     *disk // nil in live mode: nothing is kept
	noData   bool  // see [initctl.Findings]
	data     data
	unlocked bool // an operator has given the key of the data partition
	store    *nodefile.Store
	cloud    seed.Cloud
	offers   []seed.Offer // of the sources that have answered
	origin   seed.Origin
	// expectsFile is set if the server that should have the node file does not answer.
	expectsFile bool
	// withoutFile is set if cfg has only defaults, because there is no usable file.
	withoutFile bool
	// furtherDisks are those that mountDisks has tried to mount.
	furtherDisks []config.Disk
	// cfg is the node file at the start. The node sends later changes.
	cfg      *config.Config
	network  *netsetup.Network
	child    *supervisor
	problems *problems
	serial   serial
	tail     *tail
	buttons  map[string]bool // input devices that are watched
	endBy    atomicTime      // when a shutdown must have reached its next step; zero before one
	drawn    string          // what the screen shows
	clockSet atomic.Bool     // a time server has answered
	syncing  sync.Mutex      // held while the clock is compared and corrected

	mu       sync.Mutex // guards what follows
	settings initctl.Settings
	guarded  bool   // containers are kept from the metadata service
	id       string // 32 hexadecimal digits
}

// step is a part of the boot. If a vital step fails, the machine restarts.
type step struct {
	name  string
	vital bool
	run   func(context.Context) error
}

// steps returns the steps of the boot in their order.
func (m *machine) steps() []step {
	return []step{
		{name: "root", vital: true, run: func(context.Context) error { return leaveRootfs() }},
		{name: "mounts", vital: true, run: m.mount},
		{name: "arguments", run: m.readArguments},
		// A system on trial must be given up even if a later step hangs.
		{name: "trial", run: m.watchTrial},
		// Network cards inherit the defaults that exist when their drivers are loaded.
		{name: "sysctls", run: func(context.Context) error { return errors.Join(setSysctls(), raiseLimits()) }},
		{name: "modules", run: m.loadModules},
		{name: "devices", run: makeDeviceFiles},
		{name: "disk", run: m.findDisk},
		// This mounts a data partition that has a file system, and leaves a new one unformatted.
		{name: "data", run: m.openData},
		// The node file comes from local sources first, because it may describe the network.
		{name: "configuration", run: m.configure},
		{name: "network", run: m.connect},
		{name: "sources", run: m.fetch},
		// Only now is it known whether the node file asks for encryption.
		{name: "data", run: m.createData},
		{name: "firmware", run: m.followBootEntry},
		// These three need /var.
		{name: "clock", run: restoreClock},
		{name: "identity", run: m.identify},
		{name: "disks", run: m.mountDisks},
		// The node chooses its address when it starts.
		{name: "network", run: m.awaitAddresses},
		// No later step writes to the image's files.
		{name: "seal", run: func(context.Context) error { return makeReadOnly() }},
		{name: "findings", run: m.publishFindings},
		{name: "requests", run: m.serveRequests},
		{name: "node", vital: true, run: m.startNode},
		{name: "screen", run: m.superviseMachine},
	}
}

// run boots the machine, waits for a request to end it, and ends it. It returns only if
// that fails.
func run(ctx context.Context, version string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := &machine{version: version, journal: &journal{}, problems: &problems{}, buttons: map[string]bool{}}
	// The kernel drops signals to the first process that have no handler.
	power := newPower()
	defer func() {
		// If the first process ends, the kernel panics.
		if p := recover(); p != nil {
			m.journal.log("panic: %v\n%s", p, debug.Stack())
			m.restart(5 * time.Second)
		}
	}()
	m.runSteps(ctx, m.steps())
	m.journal.mark("started")
	m.shutDown(power.wait())
}

func (m *machine) runSteps(ctx context.Context, steps []step) {
	for _, s := range steps {
		m.journal.mark("%s", s.name)
		err := s.run(ctx)
		if err == nil {
			continue
		}
		m.journal.log("%s: %v", s.name, err)
		m.problems.set(s.name, err.Error())
		if s.vital {
			m.restart(10 * time.Second)
			return
		}
	}
}

// publishFindings keeps the node informed of what this process knows of the machine.
func (m *machine) publishFindings(context.Context) error {
	f := initctl.Findings{
		Disk: m.diskName(), NoData: m.noData, NodeFile: m.store.Path, Disks: m.furtherDisks,
		Encryption: m.data.encryption(), Locked: m.data.state == waitsForKey, New: m.data.state == waitsForKey && m.data.vault == nil,
	}
	m.problems.publishTo(func(all []initctl.Problem) {
		f.Problems = all
		if err := initctl.WriteFindings(initctl.FindingsFile, f); err != nil {
			m.journal.log("tell the node of the machine's problems: %v", err)
		}
	})
	return nil
}

// restart restarts the machine after an error that leaves no other choice. The next
// start may work, or the boot loader may choose the other slot.
func (m *machine) restart(after time.Duration) {
	m.journal.log("restart in %v", after)
	<-time.After(after)
	_ = within(stepTimeout, flushAll)
	m.end(reboot)
}

// superviseMachine starts what runs beside the node: the screen, power buttons, the
// guest agent, the watchdog and the clock. It also saves the kernel's reports of its last crash.
func (m *machine) superviseMachine(ctx context.Context) error {
	go m.onNewDevices(ctx, func() { m.watchButtons(ctx) }) // until the machine ends
	go m.serveGuestAgent(ctx)
	w := &watcher{request: m.requestStatus, first: func() {
		m.journal.mark("api")
		go m.loadLateModules()
	}}
	go w.run(ctx, m.draw) // until the machine ends
	go m.feedWatchdog(ctx, w)
	go m.keepTime(ctx)
	go m.trimRegularly(ctx)
	return m.saveKernelCrashes()
}
