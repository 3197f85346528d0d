package appliance

import (
	"context"
	"net/http"
	"strings"

	"skep/admin"
	"skep/admin/machine"
	"skep/admin/osimage/logs"
	"skep/appliance/inspect"
	"skep/appliance/reserve"
	"skep/appliance/revocation"
	"skep/appliance/upgrade"
)

// debugRoom is the OS image's room for skep os debug.
const debugRoom = reserve.File(logs.Dir + "/reserve")

func keepReserve(ctx context.Context) error {
	if f := machineFindings(); f.Disk == "" || f.NoData { // it would take memory
		return nil
	}
	return debugRoom.Run(ctx)
}

func releaseReserve(http.ResponseWriter, *http.Request) error {
	if !upgrade.OnImage() {
		return nil
	}
	return debugRoom.Release()
}

func (n *node) openRevoked(context.Context) (err error) {
	n.revoked, err = revocation.Open(n.dir.Join("revoked"), n.gate.SetRevoked)
	return err
}

// machineRoutes returns the routes about this node that it also serves while it is locked.
func (n *node) machineRoutes() []machine.Route {
	return append(append(n.file.Routes(), dataKeyRoutes()...), []machine.Route{
		{Pattern: "GET /skep/os/disks", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			return machine.Reply(w, inspect.Disks(machineFindings().Disk))
		}},
		{Pattern: "GET /skep/os/network", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			network, err := inspect.Network(n.hidesLink)
			if err != nil {
				return err
			}
			return machine.Reply(w, network)
		}},
		{Pattern: "GET /skep/os/report", Role: admin.Admin, Audited: true, Callers: machine.Trusted, Handle: func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Content-Type", "application/gzip")
			if err := http.NewResponseController(w).Flush(); err != nil { // a manager waits only so long for the header
				return err
			}
			return inspect.Report(r.Context(), w, &n.handler, upgrade.OnImage())
		}},
		{Pattern: "DELETE /skep/os/reserve", Role: admin.Admin, Audited: true, Callers: machine.Trusted, Handle: releaseReserve},
		{Pattern: "GET /skep/audit", Role: admin.Admin, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			all := []inspect.AuditLog{{Dir: n.dir.Join("audit-locked"), Keys: n.preUnlock.Keyring()}}
			if n.unlocked.Load() {
				all = append(all, inspect.AuditLog{Dir: n.dir.Join("audit"), Keys: n.keys.Keyring()})
			}
			w.Header().Set("Content-Type", "application/x-ndjson")
			return inspect.Audit(w, all...)
		}},
	}...)
}

// hidesLink is [node.ownsLink] for requests, which may come while the networks are being opened.
func (n *node) hidesLink(name string) bool {
	if n.unlocked.Load() {
		return n.ownsLink(name)
	}
	return strings.Contains(name, n.dir.Scope())
}
