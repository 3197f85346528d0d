package appliance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/dashboard"
	"skep/admin/engine"
	"skep/admin/problems"
	"skep/appliance/hostos"
	"skep/appliance/keystore"
	"skep/appliance/membership"
	"skep/appliance/parts"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/errkind"
)

// A node can be locked in two ways. With autolock, its keystore needs the swarm's unlock key (runLocked). On the OS
// image, the whole data partition may be encrypted and need its own key (runWithLockedDisk). In both cases the node
// serves a small API through which an operator enters the key.

// runLocked serves the API of a locked node until it is unlocked, and then opens and runs the remaining parts. The
// listeners stay open and existing containers keep running throughout. why is the error from opening the keystore.
func (n *node) runLocked(ctx context.Context, why error) error {
	// The membership does not exist until the node is unlocked, so it has to be looked up late.
	settled := func() <-chan struct{} { return n.member.Membership.Settled() }
	l := keystore.NewLock(n.machine.Dir.Path(), n.machine.LeaveWithoutKey, settled, n.logger.With("part", "lock"))
	hint := keystore.Hint(why)
	if err := n.openLockedAPI(ctx, l, hint); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	// The keeper is a small separate process that tells the managers that this node's containers are still running.
	if err := n.network.NewKeeperLink().StartAlone(); err != nil {
		n.logger.WarnContext(ctx, "could not start the keeper process; the managers will consider this locked node down", "err", err)
	}
	n.logger.WarnContext(ctx, "the swarm is locked: unlock it with 'docker swarm unlock'", "hint", hint)
	return parts.Run(ctx, append(n.lockedLoops(), parts.NewLoop("node", func(ctx context.Context) error {
		if n.member.Keys = n.awaitUnlock(ctx, l); n.member.Keys == nil {
			return nil
		}
		if err := n.openUnlocked(ctx); err != nil {
			return err
		}
		l.Booted()
		return n.runUntilShutdown(ctx, n.loops())
	})))
}

// awaitUnlock returns the open keystore, or nil if ctx ends first. Meanwhile the other managers see that this one runs.
func (n *node) awaitUnlock(ctx context.Context, l *keystore.Lock) *identity.Keystore {
	var serving sync.WaitGroup
	defer serving.Wait()
	locked, cancel := context.WithCancel(ctx)
	defer cancel()
	serving.Go(func() { membership.ServeUnready(locked, n.machine.Dir.Path()) })
	select {
	case <-ctx.Done():
		return nil
	case keys := <-l.Opened():
		return keys
	}
}

// openLockedAPI starts the API of a locked node. It writes to a separate audit log, because the keys of the normal
// one are in the locked keystore.
func (n *node) openLockedAPI(ctx context.Context, l *keystore.Lock, hint string) (err error) {
	logger := n.logger.With("part", "lock")
	observed := monitor{Version: Version, Hostname: n.machine.Host.Name(), Disks: n.machine.Disks.List, Recorder: n.recorder}
	if n.audits.Locked, err = n.audits.Open("audit-locked", n.machine.PreUnlock.Keyring()); err != nil {
		return err
	}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.machine.Host, State: l.State, Unlock: l.Unlock, TryKey: l.TryKey, Leave: l.Leave, OS: n.machine.OS(), MachineRoutes: n.machineRoutes(),
		Hint: hint, Warnings: n.machine.Flaws.Warnings, Version: Version, Logger: logger,
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(append(api.Routes(), dashboard.Routes()...), observed.LockedMetrics(l.State, logger), admin.Health(func() error {
			return errors.New(strings.TrimSpace("the swarm is locked: unlock it with 'docker swarm unlock' " + hint))
		})),
		Other:  api.Refuse,
		Audit:  n.audits.Locked,
		Hosts:  n.machine.Hosts(),
		Logger: logger,
	})
	if err != nil {
		return err
	}
	n.front.SetHandler(api.Versioned(mux))
	return n.front.Listen(ctx)
}

// runWithLockedDisk runs a node of the OS image whose encrypted data partition is waiting for its key. The data
// directory is in memory, and the API serves only the routes about the machine. Once the init process has the key, it
// stops this node and starts a new one on the real partition.
func (n *node) runWithLockedDisk(ctx context.Context) (err error) {
	refusal := errkind.Errorf(errdefs.ErrUnavailable, "the data partition of this machine is locked: unlock it with 'skep os unlock'")
	if n.audits.Locked, err = n.audits.Open("audit-locked", n.machine.PreUnlock.Keyring()); err != nil {
		return err
	}
	// "skep status" still works, with the problems of the node file ("flaws") and of the machine.
	list := api.Route{Pattern: "GET /skep/problems", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
		return api.Reply(w, append([]problems.Problem{}, append(n.machine.Flaws.Problems(), hostos.Problems()...)...))
	}}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.machine.Host, OS: n.machine.OS(), MachineRoutes: append(n.machineRoutes(), list), Version: Version, Logger: n.logger,
		Instead: refusal.Error(), Warnings: n.machine.Flaws.Warnings,
		State:  func() swarm.LocalNodeState { return swarm.LocalNodeStateLocked },
		Unlock: func(context.Context, seal.Secret) error { return refusal },
		TryKey: func(context.Context, seal.Secret) (bool, error) { return true, refusal },
		Leave:  func(context.Context) error { return refusal },
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(api.Routes(), admin.Health(func() error { return refusal })),
		Other:  api.Refuse, Audit: n.audits.Locked, Hosts: n.machine.Hosts(), Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.front.SetHandler(api.Versioned(mux))
	if err := n.front.Listen(ctx); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	return parts.Run(ctx, n.lockedLoops())
}

// prepareRestart is called with the error that stopped the node. It returns [nodefile.ErrRestart] if the process
// should start again, for example to retry with the previous node file. Otherwise it returns err.
func (n *node) prepareRestart(err error) error {
	if n.machine.Dir == nil { // the directory is not ours: another node may be using it
		return err
	}
	return n.machine.File.Failed(err)
}
