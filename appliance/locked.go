package appliance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/dashboard"
	"skep/admin/engine"
	"skep/admin/problems"
	"skep/appliance/hostos"
	"skep/appliance/keystore"
	"skep/exec/containers/record"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/errkind"
)

// runLocked serves the locked API until the node is unlocked, then opens and runs the
// other parts. The listeners stay open, and containers run all the time. why is the
// keystore's error.
func (n *node) runLocked(ctx context.Context, why error) error {
	l := keystore.NewLock(n.machine.dir.Path(), n.machine.abandon, func() <-chan struct{} { return n.member.membership.Settled() }, n.logger.With("part", "lock"))
	hint := keystore.Hint(why)
	if err := n.openLockedAPI(ctx, l, hint); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	if err := n.newKeeperLink().StartAlone(); err != nil {
		n.logger.WarnContext(ctx, "could not start the keeper process; the managers will consider this locked node down", "err", err)
	}
	n.logger.WarnContext(ctx, "the swarm is locked: unlock it with 'docker swarm unlock'", "hint", hint)
	return run(ctx, append(n.lockedParts(), part{"node", func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case n.member.keys = <-l.Opened():
		}
		if err := n.openUnlocked(ctx); err != nil {
			return err
		}
		l.Booted()
		return n.runWithMachine(ctx, n.parts())
	}}))
}

// openLockedAPI serves the API of a locked node. It has an audit log of its own, because
// the keys of the other one are in the keystore.
func (n *node) openLockedAPI(ctx context.Context, l *keystore.Lock, hint string) (err error) {
	logger := n.logger.With("part", "lock")
	observed := monitor{Version: Version, Hostname: n.machine.host.Name(), Disks: n.machine.disks.List, Recorder: n.recorder}
	if n.audits.locked, err = n.audits.open("audit-locked", n.machine.preUnlock.Keyring()); err != nil {
		return err
	}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.machine.host, State: l.State, Unlock: l.Unlock, TryKey: l.TryKey, Leave: l.Leave, OS: n.machine.os(), MachineRoutes: n.machineRoutes(),
		Hint: hint, Warnings: n.machine.flaws.Warnings, Version: Version, Logger: logger,
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(append(api.Routes(), dashboard.Routes()...), observed.LockedMetrics(l.State, logger), admin.Health(func() error {
			return errors.New(strings.TrimSpace("the swarm is locked: unlock it with 'docker swarm unlock' " + hint))
		})),
		Other:  api.Refuse,
		Audit:  n.audits.locked,
		Hosts:  n.machine.hosts(),
		Logger: logger,
	})
	if err != nil {
		return err
	}
	n.front.SetHandler(api.Versioned(mux))
	return n.front.Listen(ctx)
}

// abandon takes a locked node out of its swarm without the key. It removes what only the
// lost keys open: the swarm's state, the audit log, and the containers' configurations.
// The engine then removes these containers, which include standalone ones.
func (m *machine) abandon() (*identity.Keystore, error) {
	m.logger.Warn("leaving the locked swarm without the unlock key")
	if err := record.Discard(m.dir.Join("containers")); err != nil {
		return nil, err
	}
	for _, name := range []string{"raft", "tasks", "networks", "audit"} {
		if err := os.RemoveAll(m.dir.Join(name)); err != nil {
			return nil, err
		}
	}
	return identity.Abandon(m.dir.Path())
}

// runWithoutData runs a node whose data partition waits for its key. Its data directory is in memory,
// and it serves only the routes about the machine. The first process ends it when it has the key.
func (n *node) runWithoutData(ctx context.Context) (err error) {
	refusal := errkind.Errorf(errdefs.ErrUnavailable, "the data partition of this machine is locked: unlock it with 'skep os unlock'")
	if n.audits.locked, err = n.audits.open("audit-locked", n.machine.preUnlock.Keyring()); err != nil {
		return err
	}
	list := api.Route{Pattern: "GET /skep/problems", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
		return api.Reply(w, append([]problems.Problem{}, append(n.machine.flaws.Problems(), hostos.Problems()...)...))
	}}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.machine.host, OS: n.machine.os(), MachineRoutes: append(n.machineRoutes(), list), Version: Version, Logger: n.logger,
		Instead: refusal.Error(), Warnings: n.machine.flaws.Warnings,
		State:  func() swarm.LocalNodeState { return swarm.LocalNodeStateLocked },
		Unlock: func(context.Context, seal.Secret) error { return refusal },
		TryKey: func(context.Context, seal.Secret) (bool, error) { return true, refusal },
		Leave:  func(context.Context) error { return refusal },
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(api.Routes(), admin.Health(func() error { return refusal })),
		Other:  api.Refuse, Audit: n.audits.locked, Hosts: n.machine.hosts(), Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.front.SetHandler(api.Versioned(mux))
	if err := n.front.Listen(ctx); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	return run(ctx, n.lockedParts())
}

// prepareRestart takes the node's last error, and returns [nodefile.ErrRestart] if the process is to
// start again.
func (n *node) prepareRestart(err error) error {
	if n.machine.dir == nil { // another node may have the directory
		return err
	}
	return n.machine.file.Failed(err)
}
