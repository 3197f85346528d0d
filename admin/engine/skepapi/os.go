package skepapi

import (
	"cmp"
	"context"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
	"skep/store/object"
)

// OS is the node's operating system, if that is the OS image.
// Without force, it refuses a restart from which the node would not come back with its swarm and its data.
type OS interface {
	Status(ctx context.Context) (object.OS, error)
	// Update installs a signed update and then restarts the node into it.
	Update(ctx context.Context, u OSUpdate, report func(string)) error
	// Rollback restarts the node into the other installed system.
	Rollback(ctx context.Context, force bool) (object.OSSystem, error)
	// Reboot and PowerOff return when the action can no longer fail.
	Reboot(ctx context.Context, force bool) error
	PowerOff(ctx context.Context) error
	// Install writes a disk image and the node's configuration to another disk.
	Install(ctx context.Context, i OSInstall, report func(string)) error
	// Logs writes one of the machine's logs: "node", "kernel" or "crashes".
	Logs(w io.Writer, kind string) error
	// Reset restarts the node without any of its data.
	Reset(ctx context.Context, force bool) error
}

// OSUpdate is an update from Body, or from URL if that is set.
type OSUpdate struct {
	Body io.Reader
	URL  string
	// Key is a public key that is trusted for this update, in addition to the
	// node's own.
	Key   string
	Force bool
}

// OSInstall is a disk image from Body, or from URL if that is set.
type OSInstall struct {
	Body   io.Reader
	URL    string
	SHA256 string // of the image as sent; may be empty
	Disk   string
	// Force overwrites a disk that is not empty.
	Force bool
}

func (a *MachineAPI) osRoutes() []admin.Route {
	read := func(pattern string, h httpapi.Handler) admin.Route { return a.Router.Read(pattern, a.Nodes.OnNode(h)) }
	write := func(pattern string, h httpapi.Handler) admin.Route {
		return a.Router.Write(admin.Admin, pattern, a.Nodes.OnNode(h))
	}
	return []admin.Route{
		read("GET /skep/os/status", a.withOS(osStatus)),
		read("GET /skep/os/logs", a.withOS(osLogs)),
		httpapi.Stream(write("POST /skep/os/update", a.osUpdate)),
		write("POST /skep/os/rollback", a.withOS(osRollback)),
		write("POST /skep/os/reboot", a.withOS(osReboot)),
		write("POST /skep/os/poweroff", a.withOS(osPowerOff)),
		httpapi.Stream(a.Router.Write(admin.Admin, "POST /skep/os/install", a.osInstall)),
		a.Router.Write(admin.Admin, "POST /skep/os/reset", a.withOS(osReset)),
	}
}

// osManagerRoutes returns the routes by which managers manage this node's system
// for an operator.
func (a *MachineAPI) osManagerRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/os/status", a.withOS(osStatus)),
		a.Router.Read("GET /skep/os/logs", a.withOS(osLogs)),
		httpapi.Stream(a.Router.Write(admin.Admin, "POST /skep/os/update", func(w http.ResponseWriter, r *http.Request) error {
			if a.LocalExecOnly && httpapi.Param(r, "key") != "" {
				return errkind.Errorf(errdefs.ErrPermissionDenied, "this node does not accept an update signing key from other nodes (admin.local_exec_only): set the key in its node file (os.update_key)")
			}
			return a.osUpdate(w, r)
		})),
		a.Router.Write(admin.Admin, "POST /skep/os/rollback", a.withOS(osRollback)),
		a.Router.Write(admin.Admin, "POST /skep/os/reboot", a.withOS(osReboot)),
		a.Router.Write(admin.Admin, "POST /skep/os/poweroff", a.withOS(osPowerOff)),
	}
}

// system returns the node's operating system, or an error if that is not the OS
// image.
func (a *MachineAPI) system() (OS, error) {
	if a.OS == nil {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "this machine does not run Skep's OS image: "+
			"Skep can update, reboot and reset only machines that do")
	}
	return a.OS, nil
}

// withOS returns a handler that passes the node's operating system to h, or fails if that is not the OS image.
func (a *MachineAPI) withOS(h func(OS, http.ResponseWriter, *http.Request) error) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		s, err := a.system()
		if err != nil {
			return err
		}
		return h(s, w, r)
	}
}

func osStatus(s OS, w http.ResponseWriter, r *http.Request) error {
	status, err := s.Status(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, status)
}

func osLogs(s OS, w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	return s.Logs(w, cmp.Or(httpapi.Param(r, "kind"), "node"))
}

func (a *MachineAPI) osUpdate(w http.ResponseWriter, r *http.Request) error {
	return a.osTransfer(w, r, func(s OS, report func(string)) error {
		return s.Update(r.Context(), OSUpdate{Body: r.Body, URL: httpapi.Param(r, "url"), Key: httpapi.Param(r, "key"), Force: httpapi.Flag(r, "force")}, report)
	})
}

func (a *MachineAPI) osInstall(w http.ResponseWriter, r *http.Request) error {
	return a.osTransfer(w, r, func(s OS, report func(string)) error {
		return s.Install(r.Context(), OSInstall{
			Body: r.Body, URL: httpapi.Param(r, "url"), SHA256: httpapi.Param(r, "sha256"), Disk: httpapi.Param(r, "disk"), Force: httpapi.Flag(r, "force"),
		}, report)
	})
}

// osTransfer sends progress while the client is still sending the request.
func (a *MachineAPI) osTransfer(w http.ResponseWriter, r *http.Request, do func(OS, func(string)) error) error {
	// HTTP/2 is always full duplex and returns an error here.
	_ = http.NewResponseController(w).EnableFullDuplex()
	p := httpapi.NewProgress(w)
	s, err := a.system()
	if err == nil {
		err = do(s, func(text string) { p.Send(jsonstream.Message{Status: text}) })
	}
	err = p.End(err)
	// Read the rest: a reply to a client that is still sending resets the connection.
	_, _ = io.Copy(io.Discard, r.Body)
	return err
}

func osRollback(s OS, w http.ResponseWriter, r *http.Request) error {
	to, err := s.Rollback(r.Context(), httpapi.Flag(r, "force"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, to)
}

func osReboot(s OS, _ http.ResponseWriter, r *http.Request) error {
	return s.Reboot(r.Context(), httpapi.Flag(r, "force"))
}

func osPowerOff(s OS, _ http.ResponseWriter, r *http.Request) error {
	return s.PowerOff(r.Context())
}

func osReset(s OS, _ http.ResponseWriter, r *http.Request) error {
	return s.Reset(r.Context(), httpapi.Flag(r, "force"))
}
