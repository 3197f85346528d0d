package imageapi

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

func (a *API) containerCommit(w http.ResponseWriter, r *http.Request) (err error) {
	req := buildspec.Commit{Container: httpapi.Param(r, "container"), Pause: httpapi.FlagOr(r, "pause", true)}
	admin.NameObject(r.Context(), req.Container)
	if req.Image, err = newImage(r, httpapi.Param(r, "comment")); err != nil {
		return err
	}
	body := bufio.NewReader(r.Body)
	if start, _ := body.Peek(len("null")); len(start) > 0 && string(start) != "null" {
		r.Body = io.NopCloser(body)
		if req.Config, err = httpapi.Decode[container.Config](r); err != nil {
			return err
		}
	}
	id, err := a.Builder.Commit(r.Context(), req)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusCreated, container.CommitResponse{ID: id})
}

func (a *API) imageImport(w http.ResponseWriter, r *http.Request) error {
	from, err := url.Parse(httpapi.Param(r, "fromSrc"))
	if err != nil {
		return httpapi.Invalid("invalid fromSrc: %v", err)
	}
	if err = checkImportPlatform(httpapi.Param(r, "platform")); err != nil {
		return err
	}
	req := buildspec.Import{Archive: r.Body, Platform: httpapi.Param(r, "platform")}
	if req.Image, err = newImage(r, cmp.Or(httpapi.Param(r, "message"), "Imported from "+from.Redacted())); err != nil {
		return err
	}
	admin.NameObject(r.Context(), req.Tag)
	if from.String() != "-" {
		if err = hostaccess.AllowHost(r.Context(), "importing from a URL, which the node would download,"); err != nil {
			return err
		}
		req.URL = from.String()
	}
	id, err := a.Builder.Import(r.Context(), req)
	if err != nil {
		return err
	}
	p := httpapi.NewProgress(w)
	p.Send(jsonstream.Message{Status: id})
	return p.End(nil)
}

// newImage reads the parameters that commit and import have in common.
func newImage(r *http.Request, comment string) (buildspec.Image, error) {
	tag, err := NewTag(httpapi.Param(r, "repo"), httpapi.Param(r, "tag"))
	return buildspec.Image{Tag: tag, Author: httpapi.Param(r, "author"), Comment: comment, Changes: r.URL.Query()["changes"]}, err
}

// imageParent returns the ID of the image that an image was committed on, if there is one.
func (a *API) imageParent(ctx context.Context, id string) string {
	if history, _ := a.Images.History(ctx, id); len(history) > 1 && history[1].ID != "<missing>" {
		return history[1].ID
	}
	return ""
}
