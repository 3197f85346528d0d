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

// stepInterval is the least time between two lines of progress.
const stepInterval = 200 * time.Millisecond

// restoreRoutes take a target's text in place of a key. A rehearsal has a route of its own: an earlier
// version would ignore a parameter, and restore the swarm in earnest.
func (a *API) restoreRoutes() []admin.Route {
	route := func(pattern string, h httpapi.Handler) admin.Route {
		return httpapi.Stream(a.Router.Write(admin.Admin, pattern, h))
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
		route("POST /skep/restore/images", a.restoreImages),
	}
}

// fetch completes the options with the target and the key, and returns the backup.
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
	reply := &steps{w: w, wanted: httpapi.Flag(r, "progress")}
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
	o := backup.RestoreOptions{DryRun: true}
	file, err := a.fetch(r, &o)
	if err != nil {
		return err
	}
	summary, err := a.Backups.Restore(r.Context(), file, o)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), summary.Swarm)
	reply := &steps{w: w, wanted: httpapi.Flag(r, "progress")}
	summary.Outcomes = a.Targets.LoadImages(r.Context(), o.Target, summary.Images, reply.report)
	return reply.end(summary, nil)
}

// steps is a reply whose summary may follow lines of progress.
type steps struct {
	w      http.ResponseWriter
	wanted bool
	// flush is nil until the reply has begun.
	flush func() error
	last  time.Time
}

func (s *steps) report(step backup.Step) {
	if !s.wanted || time.Since(s.last) < stepInterval {
		return
	}
	s.last = time.Now()
	// A client that has gone cancels the request.
	if s.flush == nil {
		s.flush, _ = httpapi.Flushed(s.w, "application/json")
	}
	_ = json.NewEncoder(s.w).Encode(step)
	_ = s.flush()
}

func (s *steps) end(summary backup.Summary, failure error) error {
	switch begun := s.flush != nil; {
	case begun && failure != nil:
		return json.NewEncoder(s.w).Encode(backup.Step{Error: failure.Error()})
	case begun:
		return json.NewEncoder(s.w).Encode(summary)
	case failure != nil:
		return failure
	}
	return httpapi.WriteJSON(s.w, http.StatusOK, summary)
}
