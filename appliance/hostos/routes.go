package hostos

import (
	"context"
	"errors"
	"net/http"
	"os"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/osimage"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/store/durable"
	"skep/store/errkind"
)

// keyFetched is a file that exists once the recovery key was shown.
const keyFetched = osimage.LogDir + "/recovery-key-fetched"

// Routes returns the routes for the key of an encrypted data partition, and for the reserve. waive lets the next pull
// use what is left of a full disk.
func Routes(waive func()) []api.Route {
	releaseReserve := func(http.ResponseWriter, *http.Request) error {
		waive()
		if !upgrade.OnImage() {
			return nil
		}
		return debugRoom.Release()
	}
	return []api.Route{
		{Pattern: "GET /skep/os/unlock", Role: admin.Viewer, Callers: api.ClientCallers, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			f := Findings()
			return api.Reply(w, api.DataLock{Locked: f.Locked, New: f.New})
		}},
		{Pattern: "POST /skep/os/unlock", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: unlockData},
		{Pattern: "POST /skep/os/recovery-key", Role: admin.Admin, Audited: true, Callers: api.TrustedCallers, Handle: showRecoveryKey},
		{Pattern: "DELETE /skep/os/reserve", Role: admin.Admin, Audited: true, Callers: api.TrustedCallers, Handle: releaseReserve},
	}
}

func unlockData(_ http.ResponseWriter, r *http.Request) error {
	req, err := api.Decode[api.DiskKey](r)
	if err != nil {
		return err
	}
	if !Findings().Locked {
		return errkind.Errorf(errdefs.ErrConflict, "the data partition of this machine is not locked")
	}
	err = initctl.Send(r.Context(), initctl.Socket, initctl.Request{Unlock: &req.Key})
	if refusal, ok := errors.AsType[*initctl.Refusal](err); ok {
		return errkind.Errorf(errdefs.ErrUnauthenticated, "%s", refusal.Text)
	}
	return err
}

func showRecoveryKey(w http.ResponseWriter, _ *http.Request) error {
	if !OpensItself(Findings()) {
		return errkind.Errorf(errdefs.ErrConflict, "no recovery key is available: only an unlocked machine with 'encryption: tpm' has one")
	}
	key, err := os.ReadFile(initctl.RecoveryKey)
	if err != nil {
		return err
	}
	_ = durable.ReplaceFile(keyFetched, nil, 0o600) // else the status asks again
	return api.Reply(w, api.DiskKey{Key: string(key)})
}

// debugRoom is the OS image's room for skep os debug.
const debugRoom = ReserveFile(osimage.LogDir + "/reserve")

// KeepReserve keeps room on the data partition free for skep os debug.
func KeepReserve(ctx context.Context) error {
	if f := Findings(); f.Disk == "" || f.NoData { // it would take memory
		return nil
	}
	return debugRoom.Run(ctx)
}
