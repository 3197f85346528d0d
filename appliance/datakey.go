package appliance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/machine"
	"skep/admin/osimage/logs"
	"skep/admin/problems"
	"skep/appliance/boot/findings"
	"skep/appliance/boot/initctl"
	"skep/pki/seal"
	"skep/store/durable"
	"skep/store/errkind"
)

// keyFetched is a file that exists once the recovery key was shown.
const keyFetched = logs.Dir + "/recovery-key-fetched"

// dataKeyRoutes returns the routes for the key of an encrypted data partition.
func dataKeyRoutes() []machine.Route {
	return []machine.Route{
		{Pattern: "GET /skep/os/unlock", Role: admin.Viewer, Callers: machine.Clients, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			f := machineFindings()
			return machine.Reply(w, machine.DataLock{Locked: f.Locked, New: f.New})
		}},
		{Pattern: "POST /skep/os/unlock", Role: admin.Admin, Audited: true, Callers: machine.Clients, Handle: unlockData},
		{Pattern: "POST /skep/os/recovery-key", Role: admin.Admin, Audited: true, Callers: machine.Trusted, Handle: showRecoveryKey},
	}
}

func unlockData(_ http.ResponseWriter, r *http.Request) error {
	req, err := machine.Decode[machine.DiskKey](r)
	if err != nil {
		return err
	}
	if !machineFindings().Locked {
		return errkind.Errorf(errdefs.ErrConflict, "this machine does not wait for the key of its data partition")
	}
	err = initctl.Send(r.Context(), initctl.Socket, initctl.Request{Unlock: &req.Key})
	if refusal, ok := errors.AsType[*initctl.Refusal](err); ok {
		return errkind.Errorf(errdefs.ErrUnauthenticated, "%s", refusal.Text)
	}
	return err
}

func showRecoveryKey(w http.ResponseWriter, _ *http.Request) error {
	if !opensItself(machineFindings()) {
		return errkind.Errorf(errdefs.ErrConflict, "only a running machine with encryption: tpm has a recovery key")
	}
	key, err := os.ReadFile(findings.RecoveryKey)
	if err != nil {
		return err
	}
	_ = durable.ReplaceFile(keyFetched, nil, 0o600) // else the status asks again
	return machine.Reply(w, machine.DiskKey{Key: string(key)})
}

// runWithoutData runs a node whose data partition waits for its key. Its data directory is in memory,
// and it serves only the routes about the machine. The first process ends it when it has the key.
func (n *node) runWithoutData(ctx context.Context) (err error) {
	refusal := errkind.Errorf(errdefs.ErrUnavailable, `the data partition of this machine is locked: unlock it with "skep os unlock"`)
	if n.lockedAudit, err = n.openAudit("audit-locked", n.preUnlock.Keyring()); err != nil {
		return err
	}
	list := machine.Route{Pattern: "GET /skep/problems", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
		return machine.Reply(w, append([]problems.Problem{}, append(n.fileProblems(), systemProblems(machineFindings())...)...))
	}}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.host, OS: n.os(), MachineRoutes: append(n.machineRoutes(), list), Version: Version, Logger: n.logger, Instead: refusal.Error(), Warnings: n.fileWarnings,
		State:  func() swarm.LocalNodeState { return swarm.LocalNodeStateLocked },
		Unlock: func(context.Context, seal.Secret) error { return refusal },
		Leave:  func(context.Context) error { return refusal },
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(api.Routes(), admin.Health(func() error { return refusal })),
		Other:  api.Refuse, Audit: n.lockedAudit, Hosts: n.hosts(), Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.handler.set(api.Versioned(mux))
	if err := n.listen(ctx); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	return n.run(ctx, n.lockedParts())
}
