package managerrole

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/appliance/manager"
	"skep/appliance/manager/ca"
	"skep/appliance/manager/standalone"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/store/replica"
)

// Config is what a role needs from its node. All of it is required, unless its comment says otherwise.
type Config struct {
	Cluster, NodeID string
	Keys            *identity.Keystore
	Replicas        *RaftDir
	// Dialer connects to other managers.
	Dialer  *control.Dialer
	Session Session
	// Manager configures the leader's loops. Open sets its store, replica, node, reads and logger.
	Manager manager.Config
	// Routes are added to those of the control port. There may be none.
	Routes []control.Route
	// Committed takes the duration of each change of the store on the leader. It may be nil.
	Committed func(time.Duration)
	// Fatal takes a failure of the disk after which the process must end at once.
	Fatal  func(error)
	Logger *slog.Logger
}

// Session is the part of the node's membership that the role uses. It outlives the role.
type Session struct {
	// Identity returns the node's current certificate and roots.
	Identity func() *control.Identity
	// Expired reports whether that certificate is not valid now; Renew requests another.
	Expired func() bool
	Renew   func()
	// Managers returns the known managers. ManagersToTry returns them with the addresses at
	// which they were last found. SetManagers stores those that the replica names.
	Managers, ManagersToTry func() []wire.Peer
	SetManagers             func([]wire.Peer) error
	// Resolve returns a manager's address.
	Resolve func(node string) string
	// Addresses returns all addresses that a manager has reported.
	Addresses func(node string) []string
	// ListenUDP opens a UDP port at the address of the control port.
	ListenUDP func(ctx context.Context, port uint16) (*net.UDPConn, error)
	// Accepted is called when the swarm has the node as a manager that is up.
	Accepted func()
	// Superseded is called when the swarm was recovered by force without this manager.
	Superseded func(error)
}

// Role is one run of a node as a manager. Its exported fields do not change after [Open].
type Role struct {
	NodeID, RaftID string
	Advertise      string // host:port
	Port           *control.Port
	Member         *replica.Member
	Manager        *manager.Manager
	CA             *ca.CA
	Standalone     *standalone.Attachments

	cfg Config
	// ready closes when the swarm's own object is in this replica.
	ready chan struct{}
	over  chan struct{} // closes when the role has ended
}

// Open opens the replica and what belongs to it. Dialing other replicas ends with ctx.
func Open(ctx context.Context, c Config) (h *Role, err error) {
	st := c.Keys.State()
	h = &Role{NodeID: c.NodeID, RaftID: st.RaftID, Advertise: st.Advertise, cfg: c, ready: make(chan struct{}), over: make(chan struct{})}
	// The routes use the replica only when they are called, which is later.
	h.Port, err = control.New(control.Config{
		Identity: c.Session.Identity, Authorize: h.authorize, Routes: h.routes(), Sessions: h.sessions(),
		Managers: c.Session.Managers, Dialer: c.Dialer, Logger: c.Logger,
	})
	if err != nil {
		return nil, err
	}
	if err = c.Replicas.Check(st); err != nil {
		return nil, err
	}
	rc := c.Replicas.Replica(st.RaftID, st)
	rc.Transport = replica.NewTransport(h.Port.Layer(ctx), c.Logger)
	rc.Forward = forwarder{dialer: h.cfg.Dialer, resolve: h.cfg.Session.Resolve}
	rc.Committed = c.Committed
	rc.Bootstrap = len(st.Founding) > 0
	if h.Member, err = replica.Open(rc); err != nil {
		return nil, fmt.Errorf("open replica: %w", err)
	}
	mc := c.Manager
	mc.Store = h.Member
	mc.Replica = h.Member
	mc.NodeID = st.NodeID
	mc.Reads = h.Port.Reads()
	mc.Logger = c.Logger
	mc.Leads = func(ctx context.Context) error {
		_, err := h.Member.ReadIndex(ctx)
		return err
	}
	h.Manager = manager.New(mc)
	h.Standalone = standalone.New(h.Member, c.Logger.With("part", "guests"))
	h.CA = ca.New(ca.Config{Store: h.Member, NodeID: c.NodeID, Certificate: h.certificate, Logger: c.Logger.With("part", "ca")})
	return h, nil
}

// certificate returns the node's certificate.
func (h *Role) certificate() (tls.Certificate, error) {
	return h.cfg.Session.Identity().Certificate, nil
}

// MarkEnded tells [Role.DemoteBeforeLeaving] that the node no longer uses the role. It must be
// called once, after [Role.Run] has returned.
func (h *Role) MarkEnded() { close(h.over) }

// Ended returns a channel that closes at [Role.MarkEnded].
func (h *Role) Ended() <-chan struct{} { return h.over }

// Run runs the replica and what belongs to it, and the loops of beside. end cancels ctx
// for a reason.
func (h *Role) Run(ctx context.Context, end context.CancelCauseFunc, beside ...func(context.Context) error) error {
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.replicate(gctx, end) })
	g.Go(func() error { return h.follow(gctx) })
	g.Go(func() error { return h.awaitReady(gctx) })
	g.Go(func() error { return h.watchForRecovery(gctx, end) })
	g.Go(func() error { return h.CA.Watch(gctx) })
	g.Go(func() error { h.announce(gctx); return nil })
	for _, run := range beside {
		g.Go(func() error { return run(gctx) })
	}
	return g.Wait()
}

// IsReady reports whether the swarm's own object is in this replica.
func (h *Role) IsReady() bool {
	select {
	case <-h.ready:
		return true
	default:
		return false
	}
}

// replicate runs the replica until ctx ends, the node leaves the Raft group or the disk
// fails.
func (h *Role) replicate(ctx context.Context, end context.CancelCauseFunc) error {
	err := h.Member.Run(ctx, h.lead)
	switch {
	case IsDiskFull(err):
		end(err) // before the loops that fail with the replica
	case errors.Is(err, replica.ErrHangs) || errors.Is(err, replica.ErrDisk):
		// The replica may still have its files, so only another process can open them.
		h.cfg.Fatal(err)
	}
	return err
}

// IsDiskFull reports whether a write failed for lack of room. Unlike other failures of a disk that
// can be mended while the node runs, and the node is needed for it: it removes images and
// containers.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
