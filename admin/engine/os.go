package engine

import (
	"cmp"
	"context"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin"
	"skep/store/errkind"
	"skep/store/object"
)

// OS is the node's operating system, if that is the OS image.
type OS interface {
	Status(ctx context.Context) (object.OS, error)
	// Update installs a signed update and then restarts the node into it.
	Update(ctx context.Context, u OSUpdate, report func(string)) error
	// Rollback restarts the node into the other installed system.
	Rollback(ctx context.Context) (object.OSSystem, error)
	// Restart and PowerOff return when the action can no longer fail.
	Restart(ctx context.Context) error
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
	Key string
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

func (a *API) osRoutes() []admin.Route {
	const status, update = "GET /skep/os/status", "POST /skep/os/update"
	read := func(pattern string, h handler) admin.Route { return a.read(pattern, a.onNode(h)) }
	write := func(pattern string, h handler) admin.Route { return a.write(admin.Admin, pattern, a.onNode(h)) }
	return []admin.Route{
		read(status, a.osStatus),
		read("GET /skep/os/logs", a.osLogs),
		stream(write(update, a.osUpdate)),
		write("POST /skep/os/rollback", a.osRollback),
		write("POST /skep/os/reboot", a.osReboot),
		write("POST /skep/os/poweroff", a.osPowerOff),
		stream(a.write(admin.Admin, "POST /skep/os/install", a.osInstall)),
		a.write(admin.Admin, "POST /skep/os/reset", a.osReset),
	}
}

// osManagerRoutes returns the routes by which managers manage this node's system
// for an operator.
func (a *API) osManagerRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /skep/os/status", a.osStatus),
		a.read("GET /skep/os/logs", a.osLogs),
		stream(a.write(admin.Admin, "POST /skep/os/update", func(w http.ResponseWriter, r *http.Request) error {
			if a.LocalExecOnly && param(r, "key") != "" {
				return errkind.Errorf(errdefs.ErrPermissionDenied, "this node takes no key for updates from other nodes (admin.local_exec_only): name it in its node file (os.update_key)")
			}
			return a.osUpdate(w, r)
		})),
		a.write(admin.Admin, "POST /skep/os/rollback", a.osRollback),
		a.write(admin.Admin, "POST /skep/os/reboot", a.osReboot),
		a.write(admin.Admin, "POST /skep/os/poweroff", a.osPowerOff),
	}
}

// onNode returns a handler that calls h, or forwards the request to the node in
// its query.
func (a *API) onNode(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ref := param(r, "node")
		if ref == "" {
			return h(w, r)
		}
		s, err := a.Swarm.Replica()
		if err != nil {
			return err
		}
		n, err := s.Nodes.Find(ref)
		if err != nil {
			return err
		}
		p, err := a.locationOn(r.Context(), s, n.ID, "")
		if err != nil {
			return err
		}
		if p.node == nil {
			return h(w, r)
		}
		return a.forward(w, r, p)
	}
}

// system returns the node's operating system, or an error if that is not the OS
// image.
func (a *API) system() (OS, error) {
	if a.OS == nil {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "this machine has an operating system of its own: "+
			"only the OS image of Skep is updated, restarted and reset by it")
	}
	return a.OS, nil
}

func (a *API) osStatus(w http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	status, err := s.Status(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, status)
}

func (a *API) osLogs(w http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	return s.Logs(w, cmp.Or(param(r, "kind"), "node"))
}

func (a *API) osUpdate(w http.ResponseWriter, r *http.Request) error {
	return a.osTransfer(w, r, func(s OS, report func(string)) error {
		return s.Update(r.Context(), OSUpdate{Body: r.Body, URL: param(r, "url"), Key: param(r, "key")}, report)
	})
}

func (a *API) osInstall(w http.ResponseWriter, r *http.Request) error {
	return a.osTransfer(w, r, func(s OS, report func(string)) error {
		return s.Install(r.Context(), OSInstall{
			Body: r.Body, URL: param(r, "url"), SHA256: param(r, "sha256"), Disk: param(r, "disk"), Force: flag(r, "force"),
		}, report)
	})
}

// osTransfer sends progress while the client is still sending the request.
func (a *API) osTransfer(w http.ResponseWriter, r *http.Request, do func(OS, func(string)) error) error {
	// HTTP/2 is always full duplex and returns an error here.
	_ = http.NewResponseController(w).EnableFullDuplex()
	p := &progress{w: w}
	s, err := a.system()
	if err == nil {
		err = do(s, func(text string) { p.send(jsonstream.Message{Status: text}) })
	}
	err = p.end(err)
	// Read the rest: a reply to a client that is still sending resets the connection.
	_, _ = io.Copy(io.Discard, r.Body)
	return err
}

func (a *API) osRollback(w http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	to, err := s.Rollback(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, to)
}

func (a *API) osReboot(_ http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	return s.Restart(r.Context())
}

func (a *API) osPowerOff(_ http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	return s.PowerOff(r.Context())
}

func (a *API) osReset(_ http.ResponseWriter, r *http.Request) error {
	s, err := a.system()
	if err != nil {
		return err
	}
	return s.Reset(r.Context(), flag(r, "force"))
}
