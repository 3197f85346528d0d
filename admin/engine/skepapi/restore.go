package skepapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"time"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/pki/backup"
)

// These routes restore a swarm from a backup target, the remote storage to which its backups are written. The client
// sends the target's description, which includes its password, and the node fetches the backup itself. A backup may
// also hold images. Loading them takes long, so the reply can report progress before its summary.

// stepInterval is the least time between two lines of progress.
const stepInterval = 200 * time.Millisecond

// restoreRoutes returns the routes. They take the target's description in the header that otherwise has the key of a
// backup file. A rehearsal, which restores an isolated copy of the swarm as a test, has a route of its own: unknown
// parameters are ignored, so a mistake in one would start a real restore.
func (a *API) restoreRoutes() []admin.Route {
	route := func(pattern string, h httpapi.Handler) admin.Route {
		r := httpapi.Stream(a.Router.Write(admin.Admin, pattern, h))
		r.DryRun = admin.DryRunParam
		return r
	}
	return []admin.Route{
		route("POST /skep/restore/target", func(w http.ResponseWriter, r *http.Request) error {
			return a.restoreFromTarget(w, r, restoreOptions(r))
		}),
		route("POST /skep/restore/rehearsal", func(w http.ResponseWriter, r *http.Request) error {
			o := restoreOptions(r)
			o.Rehearse = true
			return a.restoreFromTarget(w, r, o)
		}),
		httpapi.Stream(a.Router.Write(admin.Admin, "POST /skep/restore/images", a.restoreImages)),
	}
}

// fetch downloads the backup from the request's target. It sets the target and the backup's passphrase in o.
func (a *API) fetch(r *http.Request, o *backup.RestoreOptions) (file *bytes.Reader, err error) {
	if o.Target, err = backupKey(r); err != nil {
		return nil, err
	}
	data, passphrase, err := a.Targets.Fetch(r.Context(), o.Target, httpapi.Param(r, "snapshot"))
	if err != nil {
		return nil, httpapi.Invalid("%v", err)
	}
	o.Key = passphrase
	return bytes.NewReader(data), nil
}

func (a *API) restoreFromTarget(w http.ResponseWriter, r *http.Request, o backup.RestoreOptions) error {
	file, err := a.fetch(r, &o)
	if err != nil {
		return err
	}
	reply := &progressReply{w: w, wanted: httpapi.Flag(r, "progress")}
	o.Secret = httpapi.Param(r, "secret")
	o.LoadImages = func(images []backup.Image) []backup.Outcome {
		return a.Targets.LoadImages(r.Context(), o.Target, images, reply.report)
	}
	summary, err := a.Backups.Restore(r.Context(), file, o)
	admin.NameObject(r.Context(), summary.Swarm)
	return reply.end(summary, err)
}

// restoreImages loads the images of a backup into this node, whatever swarm it is in.
func (a *API) restoreImages(w http.ResponseWriter, r *http.Request) error {
	o := backup.RestoreOptions{DryRun: true} // only opens the backup, to list its images
	file, err := a.fetch(r, &o)
	if err != nil {
		return err
	}
	summary, err := a.Backups.Restore(r.Context(), file, o)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), summary.Swarm)
	reply := &progressReply{w: w, wanted: httpapi.Flag(r, "progress")}
	summary.Outcomes = a.Targets.LoadImages(r.Context(), o.Target, summary.Images, reply.report)
	return reply.end(summary, nil)
}

// progressReply writes the reply to a restore: lines of progress if the client wants them, and then the summary.
type progressReply struct {
	w      http.ResponseWriter
	wanted bool
	// flush is nil until the reply has begun.
	flush func() error
	last  time.Time
}

// report sends a line of progress, unless the last one was sent less than stepInterval ago.
func (s *progressReply) report(step backup.Step) {
	if !s.wanted || time.Since(s.last) < stepInterval {
		return
	}
	s.last = time.Now()
	// Errors are ignored: if the client has gone, the request's context is cancelled.
	if s.flush == nil {
		s.flush, _ = httpapi.Flushed(s.w, "application/json")
	}
	_ = json.NewEncoder(s.w).Encode(step)
	_ = s.flush()
}

// end sends the summary or the error. Once progress was sent, the status cannot change, so the error becomes the last
// line.
func (s *progressReply) end(summary backup.Summary, err error) error {
	switch begun := s.flush != nil; {
	case begun && err != nil:
		return json.NewEncoder(s.w).Encode(backup.Step{Error: err.Error()})
	case begun:
		return json.NewEncoder(s.w).Encode(summary)
	case err != nil:
		return err
	}
	return httpapi.WriteJSON(s.w, http.StatusOK, summary)
}
