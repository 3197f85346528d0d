package volumeapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

const (
	localPath = "/skep/local-volumes"
	// localTimeout limits how long one node takes to name its local volumes.
	localTimeout = 5 * time.Second
	// maxLocalList limits a node's reply, in bytes.
	maxLocalList = 32 << 20
)

// localVolume is a volume of a node that is not the swarm's.
type localVolume struct {
	// Empty is set if it has no files, and Mounted if it has mount options.
	Empty, Mounted bool
}

// PeerRoute returns the route by which managers ask this node for its local volumes.
func (a *API) PeerRoute() admin.Route {
	return a.Router.Read("GET "+localPath, func(w http.ResponseWriter, r *http.Request) error {
		byName, err := a.localHere(r.Context())
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, byName)
	})
}

func (ed *Editor) localHere(ctx context.Context) (map[string]localVolume, error) {
	list, err := ed.Local.List(ctx, false)
	if err != nil {
		return nil, err
	}
	byName := map[string]localVolume{}
	for _, v := range list {
		if mounted := len(v.Options) > 0; v.Driver != object.VolumeDriver {
			byName[v.Name] = localVolume{Empty: !mounted && hostapi.IsEmptyDir(v.Mountpoint), Mounted: mounted}
		}
	}
	return byName, nil
}

func (ed *Editor) localOn(ctx context.Context, s *store.Snapshot, node string) (map[string]localVolume, error) {
	if node == ed.State.Swarm.Info(ctx).NodeID {
		return ed.localHere(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, localTimeout, remote.ErrNoAnswer)
	defer cancel()
	byName, err := remote.Get[map[string]localVolume](ctx, ed.Nodes, node, localPath, maxLocalList)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "cannot tell which local volumes node %s has: %v. Try again", volumes.NodeName(s, node), err)
	}
	return byName, nil
}

// checkNames refuses new volumes if a node that is up has data in a local volume of such a name.
func (ed *Editor) checkNames(ctx context.Context, s *store.Snapshot, names []string) error {
	if len(names) == 0 {
		return nil
	}
	self := ed.State.Swarm.Info(ctx).NodeID
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(remote.Parallel)
	for n := range s.Nodes.All() {
		canBeAsked := n.ID == self || volumes.Up(s, n.ID) && ed.Nodes.CanConnect()
		if !canBeAsked {
			continue
		}
		g.Go(func() error {
			local, err := ed.localOn(ctx, s, n.ID)
			i := slices.IndexFunc(names, func(name string) bool {
				v, ok := local[name]
				return ok && !v.Empty
			})
			if i >= 0 {
				return taken(s, names[i], n.ID)
			}
			return err
		})
	}
	return g.Wait()
}

// checkUnused refuses a new volume if the state shows that a local volume has its name: a task of
// one of the claims had it, or a removed service left it on a node that cannot be asked.
func checkUnused(s *store.Snapshot, name string, claims []volumes.Claim) error {
	for _, c := range claims {
		for t := range s.Tasks.By(store.ByService, c.Service.ID) {
			_, there := s.Nodes.Get(t.NodeID)
			inClaimedSlot := t.Slot == c.Slot || !volumes.BySlot(c.Mount)
			mountsLocal := !volumes.OfDriver(c.Mount) && inClaimedSlot
			mayHaveWritten := homes.Ran(t) || !object.Ended(t.DesiredState)
			if there && mountsLocal && mayHaveWritten {
				return taken(s, name, t.NodeID)
			}
		}
	}
	for n := range s.Nodes.All() {
		if !volumes.Up(s, n.ID) && slices.Contains(homes.Marked(n), name) {
			return taken(s, name, n.ID)
		}
	}
	return nil
}

// taken returns the error for a new volume whose name a local volume of a node has.
func taken(s *store.Snapshot, name, node string) error {
	return conflict("%s has a local volume %s, and a new swarm volume would be empty: keep the data with 'skep volume adopt %[2]s --node %[1]s', or choose another name",
		volumes.NodeName(s, node), name)
}
