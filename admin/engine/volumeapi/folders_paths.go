package volumeapi

import (
	"net/http"
	"os"
	"path/filepath"

	"skep/admin/api"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/exec/dockerpath"
)

// A bind mount works only on the nodes that have its source. With these routes a client finds out, before it deploys
// a stack, which of the paths a node has, and creates the missing directories.

// makeDirectories makes missing directories as dockerd does for a bind mount.
func makeDirectories(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.HostPathsRequest](r)
	if err != nil {
		return err
	}
	for _, dir := range req.Paths {
		if !filepath.IsAbs(dir) {
			return httpapi.Invalid("%.200q is not an absolute path", dir)
		}
		if err = os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // the users of containers must get in
			return err
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, api.HostPaths{Existing: req.Paths})
}

// paths replies with those of the given paths that exist on this node, and says which are files or empty directories.
func (a *FolderAPI) paths(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.HostPathsRequest](r)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, existingPaths(a.DockerPaths, req.Paths))
}

func existingPaths(docker dockerpath.Node, paths []string) (reply api.HostPaths) {
	for _, path := range paths {
		mounted := path
		// A mount of a path in Docker's data directory gets another source on this node, so look there. Docker's socket
		// needs no such translation, because the client asks for the node's own socket instead.
		if dockerpath.InData(path) {
			mounted = docker.Source(path)
		}
		info, err := os.Stat(mounted)
		if err != nil || !filepath.IsAbs(path) {
			continue
		}
		reply.Existing = append(reply.Existing, path)
		if !info.IsDir() {
			reply.Files = append(reply.Files, path)
		} else if hostapi.IsEmptyDir(mounted) {
			reply.Empty = append(reply.Empty, path)
		}
	}
	return reply
}
