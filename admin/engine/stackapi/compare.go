package stackapi

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/exec/filetree"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/volumes"
)

// Before a deploy, the client compares the checkout with the files in the stack's volumes and bind mounts, to learn
// whether its changes will be applied. Only admins may read those files, so for an operator the manager does the
// comparison. It is limited to the stack's own mounts, and only confirms sizes and hashes that the caller already
// knows. That still reveals something, as does a plan that says whether a secret has the data that was sent, so both
// are audited.

// compare compares the files of a checkout with one of a stack's volumes or bind mounts. It queries the node with an
// admin's role, after compareVolume or compareBind has checked that the request stays within the stack.
func (a *API) compare(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.FolderComparison](r)
	if err != nil {
		return err
	}
	stack := r.PathValue("name")
	admin.NameObject(r.Context(), stack)
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	caller := admin.Caller(r.Context())
	caller.Role = admin.Admin
	ctx := admin.WithPrincipal(r.Context(), caller)
	var state filetree.State
	if req.Volume != "" {
		state, err = a.compareVolume(ctx, s, stack, req)
	} else {
		state.Files, err = a.compareBind(ctx, s, stack, req)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, state)
}

// compareVolume compares with a volume, which must hold a project directory or file of the stack.
func (a *API) compareVolume(ctx context.Context, s *store.Snapshot, stack string, req api.FolderComparison) (state filetree.State, _ error) {
	v := volumes.Named(s, req.Volume)
	isFolder := v != nil && (v.Labels[labelspec.Folder] != "" || v.Labels[labelspec.File] != "")
	if !isFolder || v.Labels[api.StackLabel] != stack {
		return state, errkind.Errorf(errdefs.ErrPermissionDenied, "volume %.200s does not hold a project directory of stack %.200s, so only an admin may compare it with local files", req.Volume, stack)
	}
	if req.Record || !req.Since.IsZero() {
		return state, errkind.Errorf(errdefs.ErrPermissionDenied, "only an admin may record the version of a volume's files")
	}
	err := a.post(ctx, api.VolumeComparePath+"?volume="+url.QueryEscape(req.Volume), req.Question, &state)
	state.Files = onlyConfirmed(state.Files, req.Files)
	return state, err
}

// compareBind compares with files on a node, which must be within the stack's bind mounts. A request for a single path
// with a trailing slash lists that directory, which is allowed only for a read-only mount.
func (a *API) compareBind(ctx context.Context, s *store.Snapshot, stack string, req api.FolderComparison) ([]filetree.File, error) {
	var sources, listable []string
	for svc := range s.Services.All() {
		if svc.Spec.Labels[api.StackLabel] == stack {
			for _, p := range bindpaths.Of(s, svc.Spec.Labels, &svc.Spec.TaskTemplate) {
				sources = append(sources, path.Clean(p.Source))
				if p.ReadOnly { // tasks write to the other mounts, and the names of their files may be confidential
					listable = append(listable, path.Clean(p.Source)+"/")
				}
			}
		}
	}
	route := api.HostFilesPath + "?node=" + url.QueryEscape(req.Node)
	var files []filetree.File
	if len(req.Files) == 1 && slices.Contains(listable, req.Files[0].Path) {
		err := a.post(ctx, route, req.Files, &files)
		return files, err
	}
	// A task may have replaced a directory in the mount with a symbolic link that points outside it. So we also query
	// the directories between the mount and each file, and drop the files below any link.
	asked := slices.Clone(req.Files)
	between := map[string]bool{}
	for _, f := range req.Files {
		i := slices.IndexFunc(sources, func(source string) bool { return strings.HasPrefix(f.Path+"/", source+"/") })
		if i < 0 || f.Path != path.Clean(f.Path) {
			return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "stack %.200s does not mount %.200s, so only an admin may compare it with a local file", stack, f.Path)
		}
		for dir := path.Dir(f.Path); len(dir) > len(sources[i]) && !between[dir]; dir = path.Dir(dir) {
			between[dir] = true
			asked = append(asked, filetree.File{Path: dir})
		}
	}
	if err := a.post(ctx, route, asked, &files); err != nil {
		return nil, err
	}
	for _, f := range slices.Clone(files) {
		if isLink := strings.HasPrefix(f.Sum, fmt.Sprintf("%o-", uint32(fs.ModeSymlink))); isLink && between[f.Path] {
			files = slices.DeleteFunc(files, func(other filetree.File) bool { return strings.HasPrefix(other.Path, f.Path+"/") })
		}
	}
	return onlyConfirmed(files, req.Files), nil
}

// onlyConfirmed returns those of a node's files that the caller has asked about. A size or hash that differs from the
// caller's is removed, so the caller learns only that it differs.
func onlyConfirmed(files, asked []filetree.File) (confirmed []filetree.File) {
	known := map[string]filetree.File{}
	for _, f := range asked {
		known[f.Path] = f
	}
	for _, f := range files {
		theirs, isAsked := known[f.Path]
		if f.Size != theirs.Size {
			f.Size = -1
		}
		if !filetree.SameContent(f.Sum, theirs.Sum) {
			f.Sum = ""
		}
		if isAsked {
			confirmed = append(confirmed, f)
		}
	}
	return confirmed
}
