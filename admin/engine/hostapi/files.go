package hostapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"

	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine/httpapi"
)

// Files is the files of the node's containers, running or not.
type Files interface {
	StatPath(ctx context.Context, ref, path string) (container.PathStat, error)
	// CopyFrom writes a file or directory as a tar, to the writer that begin returns.
	CopyFrom(ctx context.Context, ref, path string, begin func(container.PathStat) io.Writer) error
	// CopyTo unpacks a tar in a directory. With asUser the files belong to the container's
	// user. With keepKinds no directory replaces another kind of file, nor the reverse.
	CopyTo(ctx context.Context, ref, dir string, asUser, keepKinds bool, archive io.Reader) error
	Changes(ctx context.Context, ref string) ([]container.FilesystemChange, error)
	Export(ctx context.Context, ref string, w io.Writer) error
}

// A container's files include its secrets and its mounts of the host. So they are for admins,
// like exec, and reading them is audited, too.
func (a *ContainerAPI) fileRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /containers/{id}/changes", a.Locator.OnThisNode(a.containerChanges)),
		a.Router.Write(admin.Admin, "GET /containers/{id}/export", a.Locator.OnThisNode(a.containerExport)),
	}
}

func withPath(h httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if httpapi.Param(r, "path") == "" {
			return httpapi.Invalid("bad parameter: path cannot be empty")
		}
		return h(w, r)
	}
}

func (a *ContainerAPI) archiveStat(w http.ResponseWriter, r *http.Request) error {
	stat, err := a.Files.StatPath(r.Context(), r.PathValue("id"), httpapi.Param(r, "path"))
	if err == nil {
		setPathStat(w, stat)
	}
	return err
}

func setPathStat(w http.ResponseWriter, stat container.PathStat) {
	if data, err := json.Marshal(stat); err == nil { // else its year has five digits
		w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(data))
	}
}

func (a *ContainerAPI) archiveGet(w http.ResponseWriter, r *http.Request) error {
	return a.Files.CopyFrom(r.Context(), r.PathValue("id"), httpapi.Param(r, "path"), func(stat container.PathStat) io.Writer {
		setPathStat(w, stat)
		w.Header().Set("Content-Type", "application/x-tar")
		return w
	})
}

func (a *ContainerAPI) archivePut(_ http.ResponseWriter, r *http.Request) error {
	return a.Files.CopyTo(r.Context(), r.PathValue("id"), httpapi.Param(r, "path"), httpapi.Flag(r, "copyUIDGID"), httpapi.Flag(r, "noOverwriteDirNonDir"), r.Body)
}

func (a *ContainerAPI) containerChanges(w http.ResponseWriter, r *http.Request) error {
	changes, err := a.Files.Changes(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(changes))
}

func (a *ContainerAPI) containerExport(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Content-Type", "application/x-tar")
	return a.Files.Export(r.Context(), r.PathValue("id"), w)
}
