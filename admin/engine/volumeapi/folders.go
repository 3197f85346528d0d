package volumeapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"path"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/exec/dockerpath"
	"skep/exec/filetree"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/volumes"
)

// Files are the files of this node's volumes. received is called when an archive has been read.
type Files interface {
	Stat(ctx context.Context, volume, path string) (container.PathStat, error)
	Read(ctx context.Context, volume, path string, begin func(container.PathStat) io.Writer) error
	Write(ctx context.Context, volume, dir string, archive io.Reader, received func()) error
	Fill(ctx context.Context, volume string, archive io.Reader, received func()) (wrote bool, err error)
	Take(ctx context.Context, volume, source string) (wrote bool, err error)
	Compare(ctx context.Context, volume string, q filetree.Question) (filetree.State, error)
	// OfNode describes files of the node itself.
	OfNode(asked []filetree.File) ([]filetree.File, error)
}

// FolderAPI serves the routes.
type FolderAPI struct {
	Router *httpapi.Router
	State  *swarmstate.State
	Nodes  *remote.Client
	// Files may be nil. Then their routes are refused.
	Files Files
	// LocalExecOnly refuses the files to other nodes.
	LocalExecOnly bool
	// DockerPaths are what this node mounts in place of Docker's.
	DockerPaths dockerpath.Node
}

// Routes returns the routes for clients.
func (a *FolderAPI) Routes() []admin.Route {
	return a.routes(func(h httpapi.Handler) httpapi.Handler { return a.onHome(a.Nodes.OnNode(h)) }, a.Nodes.OnNode)
}

// PeerRoutes returns the routes for managers.
func (a *FolderAPI) PeerRoutes() []admin.Route {
	return a.routes(func(h httpapi.Handler) httpapi.Handler {
		if !a.LocalExecOnly {
			return h
		}
		return func(_ http.ResponseWriter, r *http.Request) error {
			return errkind.Errorf(errdefs.ErrPermissionDenied, "the node of volume %s allows no cp from other nodes (admin.local_exec_only)", httpapi.Param(r, "volume"))
		}
	}, func(h httpapi.Handler) httpapi.Handler { return h })
}

func (a *FolderAPI) routes(wrap, onNode func(httpapi.Handler) httpapi.Handler) []admin.Route {
	served := func(h httpapi.Handler) httpapi.Handler {
		if a.Files == nil {
			h = func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrNotImplemented, "this server does not copy the files of volumes")
			}
		}
		return wrap(h)
	}
	files := func(pattern string, h httpapi.Handler) admin.Route {
		return a.Router.Write(admin.Admin, pattern, served(h))
	}
	return []admin.Route{
		files("GET "+api.VolumeStatPath, a.stat),
		files("GET "+api.VolumeFilesPath, a.read),
		httpapi.Stream(files("PUT "+api.VolumeFilesPath, a.write)),
		httpapi.Stream(files("PUT "+api.VolumeTakePath, a.take)),
		// Every deployment asks, and learns from a refusal that it is an operator's. That is nothing for the audit.
		{Pattern: "POST " + api.VolumeComparePath, Role: admin.Admin, Handler: a.Router.Serve(served(a.compare))},
		{Pattern: "POST " + api.HostFilesPath, Role: admin.Admin, Handler: a.Router.Serve(served(a.compareOnNode))},
		{Pattern: "POST " + api.HostPathsPath, Role: admin.Admin, Handler: a.Router.Serve(onNode(a.paths))},
		a.Router.Write(admin.Admin, "POST "+api.HostDirectoriesPath, onNode(makeDirectories)),
	}
}

// onHome names the home as the node of a request for a volume of the swarm, unless it names another.
func (a *FolderAPI) onHome(h httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		name := httpapi.Param(r, "volume")
		admin.NameObject(r.Context(), name)
		if _, err := a.State.Swarm.Replica(); err != nil || httpapi.Param(r, "node") != "" {
			return h(w, r)
		}
		s, err := a.State.Read(r.Context())
		if err != nil {
			return err
		}
		switch v := volumes.Named(s, name); {
		case v == nil:
		case v.Home == "":
			return errkind.Errorf(errdefs.ErrConflict, "volume %s is on no node yet: run skep volume move %[1]s NODE", name)
		case !volumes.Mountable(v) || v.Origin != "":
			return errkind.Errorf(errdefs.ErrConflict, "volume %s cannot be used now: see skep volume ls", name)
		case (httpapi.Flag(r, "fill") || httpapi.Param(r, "from") != "") && !volumes.Unfilled(v):
			// Tasks may have run on it, and a fill would delete what an interrupted one has left.
			return errkind.Errorf(errdefs.ErrConflict, "another deployment has filled volume %s meanwhile", name)
		case httpapi.Param(r, "from") != "" && v.Labels[labelspec.From] != v.Home+":"+httpapi.Param(r, "from"):
			return errkind.Errorf(errdefs.ErrConflict, "volume %s is on %s, and does not wait for that folder of this node: see docker volume inspect %[1]s", name, volumes.NodeName(s, v.Home))
		default:
			r.URL.RawQuery += "&node=" + v.Home
		}
		return h(w, r)
	}
}

func (a *FolderAPI) stat(w http.ResponseWriter, r *http.Request) error {
	stat, err := a.Files.Stat(r.Context(), httpapi.Param(r, "volume"), httpapi.Param(r, "path"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, stat)
}

func (a *FolderAPI) read(w http.ResponseWriter, r *http.Request) error {
	return a.Files.Read(r.Context(), httpapi.Param(r, "volume"), httpapi.Param(r, "path"), func(stat container.PathStat) io.Writer {
		if data, err := json.Marshal(stat); err == nil { // else its year has five digits
			w.Header().Set(api.StatHeader, base64.StdEncoding.EncodeToString(data))
		}
		w.Header().Set("Content-Type", "application/x-tar")
		return w
	})
}

// write begins its reply before the disk has the files: a manager does not wait long for that.
func (a *FolderAPI) write(w http.ResponseWriter, r *http.Request) (err error) {
	begun, wrote := false, true
	begin := func() {
		begun = true
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush() // the next write fails, too
	}
	if volume := httpapi.Param(r, "volume"); httpapi.Flag(r, "fill") {
		wrote, err = a.Files.Fill(r.Context(), volume, r.Body, begin)
	} else {
		err = a.Files.Write(r.Context(), volume, httpapi.Param(r, "path"), r.Body, begin)
	}
	reply := api.VolumeWritten{HadData: !wrote}
	switch {
	case err != nil && !begun:
		return err
	case err != nil:
		reply.Error = err.Error()
	case !begun:
		begin()
	}
	return json.NewEncoder(w).Encode(reply)
}

// take fills a volume from a folder of its home. The reply begins at once, because the copy takes long.
func (a *FolderAPI) take(w http.ResponseWriter, r *http.Request) error {
	from := httpapi.Param(r, "from")
	if !path.IsAbs(from) {
		return httpapi.Invalid("%.200q is not an absolute path", from)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(w).Flush() // the next write fails, too
	wrote, err := a.Files.Take(r.Context(), httpapi.Param(r, "volume"), from)
	reply := api.VolumeWritten{HadData: !wrote}
	if err != nil {
		reply.Error = err.Error()
	}
	return json.NewEncoder(w).Encode(reply)
}

func (a *FolderAPI) compare(w http.ResponseWriter, r *http.Request) error {
	q, err := httpapi.Decode[filetree.Question](r)
	if err != nil {
		return err
	}
	state, err := a.Files.Compare(r.Context(), httpapi.Param(r, "volume"), q)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, state)
}

func (a *FolderAPI) compareOnNode(w http.ResponseWriter, r *http.Request) error {
	asked, err := httpapi.Decode[[]filetree.File](r)
	if err != nil {
		return err
	}
	files, err := a.Files.OfNode(asked)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(files))
}
