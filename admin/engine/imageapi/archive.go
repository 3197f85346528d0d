package imageapi

import (
	"context"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// imageLoad loads an archive. Unless the client requests progress, the reply begins when
// the images are loaded. Errors of the archive are messages, as in Docker.
func (a *API) imageLoad(w http.ResponseWriter, r *http.Request) error {
	only, err := platformParams(r, "platform")
	if err != nil {
		return err
	}
	// HTTP/2 is always full duplex and returns an error here.
	_ = http.NewResponseController(w).EnableFullDuplex()
	p, quiet := httpapi.NewProgress(w), httpapi.FlagOr(r, "quiet", true)
	// Some clients close when they have the status: an archive that has arrived is still loaded.
	err = a.Images.Load(context.WithoutCancel(r.Context()), r.Body, func(m jsonstream.Message) {
		if !quiet || m.Progress == nil {
			p.Send(m)
		}
	}, only...)
	if err != nil {
		p.Send(jsonstream.Message{Error: &jsonstream.Error{Message: err.Error()}})
	}
	// Read the rest: a reply to a client that is still sending resets the connection.
	_, _ = io.Copy(io.Discard, r.Body)
	return p.End(err)
}

func (a *API) imageSave(w http.ResponseWriter, r *http.Request) error {
	names := r.URL.Query()["names"]
	if len(names) == 0 {
		return httpapi.Invalid("no images to save: the parameter names is missing")
	}
	return a.save(w, r, names)
}

func (a *API) save(w http.ResponseWriter, r *http.Request, names []string) error {
	// An archive has the image's variables and files. Viewers get here through the route that also inspects an image.
	if admin.Caller(r.Context()).Role < admin.Operator {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: only an operator or an admin may save images")
	}
	for _, name := range names {
		refs, err := a.localTags(r.Context(), name)
		if err != nil {
			return err
		}
		if err := a.requirePlatforms(r, "platform", refs...); err != nil {
			return err
		}
	}
	w.Header().Set("Content-Type", "application/x-tar")
	return a.Images.Save(r.Context(), names, w)
}
