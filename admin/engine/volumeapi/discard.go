package volumeapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/engine/httpapi"
	"skep/store/errkind"
	"skep/store/volumes"
)

// DiscardDataDir has a node delete one directory with volume data (a [volumes.DataDir]), named by its key on that node.
type DiscardDataDir func(ctx context.Context, node, key string) error

// discard serves "skep volume discard". Nodes keep two kinds of directories in case a user needs their data: those
// that were set aside, for example when a promotion replaced them, and the state of a volume before it became
// empty. discard deletes one of these, by the ID that "skep volume ls --all" shows. It refuses all other kinds,
// such as the volume's live data and its standby copies.
func (a *API) discard(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	name, id := r.PathValue("name"), r.PathValue("id")
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	d, err := findDataDir(a.survey(ctx, s, Measured{}).dirs, name, id)
	if err != nil {
		return err
	}
	if d.Role != volumes.Aside && !d.BeforeLoss {
		return conflict("cannot discard copy %s of volume %s, whose kind is %q: only data that was set aside, or kept before a loss, can be discarded", id, name, kindOf(s, &d))
	}
	// A promotion may have chosen this directory as a volume's data, and the node may not have acted on that yet.
	for v := range s.Volumes.All() {
		if v.Home == d.Node && v.Source == d.Key {
			return conflict("copy %s has been promoted, and is about to become volume %s", id, v.Name)
		}
		isBeingPromoted := v.Source != "" && v.Error == ""
		mayBuildFromIt := v.Home == d.Node && v.ID == d.ID
		if isBeingPromoted && mayBuildFromIt {
			return conflict("volume %s is being promoted, and its new data may be built from copy %s: wait until it is ready", v.Name, id)
		}
	}
	if err = a.Discard(ctx, d.Node, d.Key); err != nil {
		return fmt.Errorf("discard the data on %s: %w", volumes.NodeName(s, d.Node), err)
	}
	return httpapi.WriteJSON(w, http.StatusOK, dataDirView(s, &d))
}

// findDataDir returns the data directory of a volume that a user has named by its ID.
func findDataDir(dirs []volumes.DataDir, name, id string) (volumes.DataDir, error) {
	i := slices.IndexFunc(dirs, func(d volumes.DataDir) bool {
		reportedByNode := d.Key != "" // otherwise it is known only from the records
		isNamed := d.Name == name && strings.EqualFold(d.Handle(), id)
		return isNamed && reportedByNode
	})
	if i < 0 {
		return volumes.DataDir{}, errkind.Errorf(errdefs.ErrNotFound, "no node that is up has a copy of volume %s with the ID %s: see 'skep volume ls --all'", name, id)
	}
	return dirs[i], nil
}
