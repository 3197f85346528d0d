package volumeapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"strings"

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
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/volumes"
)

// The routes in this file read and write the files of a volume without a container. "skep volume cp" uses them, and
// so does a deploy that gives a new volume its initial files ("fills" it) from a folder of the project. The client
// talks to a manager, which forwards the request to the node that has the volume's data, its home.

// Files gives access to the files of this node's volumes. Archives are in tar format. Write and Fill call received
// when they have read the whole archive, before its files are on the disk.
type Files interface {
	Stat(ctx context.Context, volume, path string) (container.PathStat, error)
	Read(ctx context.Context, volume, path string, begin func(container.PathStat) io.Writer) error
	Write(ctx context.Context, volume, dir string, archive io.Reader, received func()) error
	// Fill gives a volume its initial files from an archive, and Take from a folder of this node. wrote is false if
	// the volume had data, which is then left alone.
	Fill(ctx context.Context, volume string, archive io.Reader, received func()) (wrote bool, err error)
	Take(ctx context.Context, volume, source string) (wrote bool, err error)
	Compare(ctx context.Context, volume string, q filetree.Question) (filetree.State, error)
	// OfNode describes files of the node itself.
	OfNode(asked []filetree.File) ([]filetree.File, error)
}

// FolderAPI serves the files of volumes, and says which paths a node has.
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

// Routes returns the routes for clients. They forward a request to the node that it concerns.
func (a *FolderAPI) Routes() []admin.Route {
	toHome := func(h httpapi.Handler) httpapi.Handler { return a.onHome(a.Nodes.OnNode(h)) }
	return a.routes(toHome, a.Nodes.OnNode)
}

// PeerRoutes returns the routes at which this node serves the requests that managers forward.
func (a *FolderAPI) PeerRoutes() []admin.Route {
	unlessRefused := func(h httpapi.Handler) httpapi.Handler {
		if !a.LocalExecOnly {
			return h
		}
		return func(_ http.ResponseWriter, r *http.Request) error {
			return errkind.Errorf(errdefs.ErrPermissionDenied, "the node of volume %s does not allow cp from other nodes (admin.local_exec_only)", httpapi.Param(r, "volume"))
		}
	}
	unchanged := func(h httpapi.Handler) httpapi.Handler { return h }
	return a.routes(unlessRefused, unchanged)
}

// routes returns the routes. wrapFiles wraps the handlers that use a.Files, and wrapPaths the others.
func (a *FolderAPI) routes(wrapFiles, wrapPaths func(httpapi.Handler) httpapi.Handler) []admin.Route {
	served := func(h httpapi.Handler) httpapi.Handler {
		if a.Files == nil {
			h = func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrNotImplemented, "this node does not support copying files to or from volumes")
			}
		}
		return wrapFiles(h)
	}
	files := func(pattern string, h httpapi.Handler) admin.Route {
		return a.Router.Write(admin.Admin, pattern, served(h))
	}
	return []admin.Route{
		files("GET "+api.VolumeStatPath, a.stat),
		files("GET "+api.VolumeFilesPath, a.read),
		httpapi.Stream(files("PUT "+api.VolumeFilesPath, a.write)),
		httpapi.Stream(files("PUT "+api.VolumeTakePath, a.take)),
		// These three change nothing, and are not audited. Every deploy calls them, and is refused if its user is an
		// operator, which would fill the audit log with refusals.
		{Pattern: "POST " + api.VolumeComparePath, Role: admin.Admin, Handler: a.Router.Serve(served(a.compare))},
		{Pattern: "POST " + api.HostFilesPath, Role: admin.Admin, Handler: a.Router.Serve(served(a.compareOnNode))},
		{Pattern: "POST " + api.HostPathsPath, Role: admin.Admin, Handler: a.Router.Serve(wrapPaths(a.paths))},
		a.Router.Write(admin.Admin, "POST "+api.HostDirectoriesPath, wrapPaths(makeDirectories)),
	}
}

// onHome directs a request for a swarm volume to the volume's home, by adding the parameter node. It leaves
// the request alone if that names a node already, or if this node is no manager.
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
		from := httpapi.Param(r, "from") // the folder on the node from which take fills the volume
		fills := httpapi.Flag(r, "fill") || from != ""
		isCopy := strings.HasSuffix(r.URL.Path, api.VolumeFilesPath) && !fills
		switch v := volumes.Named(s, name); {
		case v == nil && isCopy && len(homes.Elsewhere(s, a.State.Swarm.Info(r.Context()).NodeID, []string{name})) > 0:
			return errkind.Errorf(errdefs.ErrConflict, "the data of volume %s is on another node: name the node of the service's task with --node, or this one for its own volume of that name", name)
		case v == nil:
			// It is no swarm volume, so the request means a local volume of this node.
		case v.Home == "":
			return errkind.Errorf(errdefs.ErrConflict, "volume %s has no home node yet: run 'skep volume move %[1]s NODE'", name)
		case !volumes.Mountable(v) || v.Origin != "":
			return errkind.Errorf(errdefs.ErrConflict, "volume %s cannot be used now: see 'skep volume ls'", name)
		case fills && !volumes.Unfilled(v):
			// A fill deletes the remains of an interrupted fill. That is no longer safe once tasks may have run.
			return errkind.Errorf(errdefs.ErrConflict, "another deploy has already copied the initial files into volume %s", name)
		case from != "" && v.Labels[labelspec.From] != v.Home+":"+from:
			return errkind.Errorf(errdefs.ErrConflict, "volume %s is on %s, and is not set up to be filled from that directory on this node: see 'docker volume inspect %[1]s'", name, volumes.NodeName(s, v.Home))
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
		if data, err := json.Marshal(stat); err == nil { // it fails only for a time after the year 9999
			w.Header().Set(api.StatHeader, base64.StdEncoding.EncodeToString(data))
		}
		w.Header().Set("Content-Type", "application/x-tar")
		return w
	})
}

// write unpacks an archive into a volume. The reply begins as soon as the archive is read, because a forwarding
// manager does not wait long for the status. An error after that is reported in the body.
func (a *FolderAPI) write(w http.ResponseWriter, r *http.Request) (err error) {
	begun := false
	wrote := true
	begin := func() {
		begun = true
		_, _ = httpapi.Flushed(w, "application/json") // the next write fails, too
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
	_, _ = httpapi.Flushed(w, "application/json") // the next write fails, too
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
