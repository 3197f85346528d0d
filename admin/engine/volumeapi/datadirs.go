package volumeapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// Over time a volume leaves data on several nodes: the live directory on its home, standby copies, and directories
// that were set aside or left behind. Each of these is a "data directory". Only the nodes know all of theirs, so this
// file asks them. "skep volume ls --all" shows the result, and a promotion chooses from it.

// dataDirsTimeout limits how long one node takes to list and measure its data directories.
const dataDirsTimeout = 25 * time.Second

// Measured selects the volumes for whose data directories a node also finds the size and the last write.
type Measured struct {
	All bool
	// Name is that of a volume, or empty.
	Name string
	// More are the names of further volumes.
	More []string
	// HomesFor, if set, also selects all homes, and limits the time for measuring.
	HomesFor time.Duration
}

// ListDataDirs returns all data of volumes that a node has.
type ListDataDirs func(ctx context.Context, node string, m Measured) ([]volumes.DataDir, error)

// inventory has the data directories of all nodes.
type inventory struct {
	dirs []volumes.DataDir
	// unheard has the reason why a node has not answered, by node ID. The data directories of such a node are taken
	// from the volumes' records.
	unheard map[string]string
}

// survey asks all nodes for their data directories.
func (a *API) survey(ctx context.Context, s *store.Snapshot, m Measured) inventory {
	answers := remote.Each(slices.Collect(s.Nodes.All()), func(n *object.Node) ([]volumes.DataDir, error) {
		return a.dataDirsOn(ctx, s, n, m)
	})
	f := inventory{unheard: map[string]string{}}
	for _, answer := range answers {
		f.dirs = append(f.dirs, answer.Value...)
		if answer.Err != nil {
			f.unheard[answer.Node.ID] = answer.Err.Error()
		}
	}
	slices.SortStableFunc(f.dirs, func(a, b volumes.DataDir) int { return cmp.Compare(a.Node, b.Node) })
	return f
}

// dataDirsOn returns the data directories of one node. If the node cannot be asked, it returns the recorded data
// directories, and an error that says why.
func (a *API) dataDirsOn(ctx context.Context, s *store.Snapshot, n *object.Node, m Measured) ([]volumes.DataDir, error) {
	switch {
	case !volumes.Up(s, n.ID):
		return volumes.Recorded(s, n.ID), errors.New("it is " + string(n.Status.State))
	case a.DataDirs == nil:
		return volumes.Recorded(s, n.ID), nil
	}
	ctx, cancel := context.WithTimeout(ctx, dataDirsTimeout)
	defer cancel()
	dirs, err := a.DataDirs(ctx, n.ID, m)
	if err != nil {
		return volumes.Recorded(s, n.ID), err
	}
	return dirs, nil
}

func (f inventory) unheardNodes(s *store.Snapshot) (list []api.Unheard) {
	for node, why := range f.unheard {
		list = append(list, api.Unheard{Node: volumes.NodeName(s, node), Why: why})
	}
	slices.SortFunc(list, func(a, b api.Unheard) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// listDataDirs serves "skep volume ls --all".
func (a *API) listDataDirs(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	f := a.survey(r.Context(), s, Measured{All: true})
	reply := api.DataDirs{Now: time.Now(), Pieces: []api.DataDir{}, Unheard: f.unheardNodes(s)}
	left := leftBehind(s)
	for _, d := range f.dirs {
		view := dataDirView(s, &d)
		if d.Role == volumes.Local && left(&d) {
			view.Kind = api.DataDirLeftBehind
		}
		_, view.Recorded = f.unheard[d.Node]
		reply.Pieces = append(reply.Pieces, view)
	}
	slices.SortStableFunc(reply.Pieces, func(a, b api.DataDir) int {
		return cmp.Or(cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind), a.Taken.Compare(b.Taken))
	})
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func dataDirView(s *store.Snapshot, d *volumes.DataDir) api.DataDir {
	return api.DataDir{
		ID: d.Handle(), Volume: d.Name, Node: volumes.NodeName(s, d.Node), NodeID: d.Node, Kind: kindOf(s, d), Local: d.Volume,
		Whole: d.Whole, Taken: instant(d.Taken), Size: d.Size, Files: d.Files, LastWrite: instant(d.Written),
	}
}

// kindOf returns the kind that users see for a data directory. The node knows only the directory's role on its own
// disk. The volume's record adds whether the swarm still uses the directory, and for what.
func kindOf(s *store.Snapshot, d *volumes.DataDir) api.DataDirKind {
	v, hasRecord := s.Volumes.Get(d.ID)
	switch {
	case d.Role == volumes.Local:
		return api.DataDirLocal
	case d.Role == volumes.Mirror:
		return api.DataDirMirror
	case d.BeforeLoss:
		return api.DataDirBeforeLoss
	case d.Role == volumes.Earlier:
		return api.DataDirEarlier
	case !hasRecord && d.ID != "":
		return api.DataDirOfFormerSwarm
	case d.Role == volumes.Aside || !hasRecord:
		return api.DataDirSetAside
	case d.Role == volumes.Unpacked:
		return api.DataDirUnpacked
	case d.Role != volumes.Copy && (d.Node == v.Home || d.Node == v.Rival): // a rival also claims to be the home
		return api.DataDirHome
	case v.Move != nil && v.Move.To == d.Node:
		return api.DataDirArriving
	}
	if c := volumes.CopyOn(v, d.Node); c != nil && c.Standby() {
		return api.DataDirStandby
	}
	return api.DataDirLeftBehind
}

// leftBehind returns a function that reports whether a local volume is no longer the one that tasks get under its
// name. Either their slot has moved to another node, or a swarm volume has taken the name.
func leftBehind(s *store.Snapshot) func(*volumes.DataDir) bool {
	type at struct{ node, name string }
	left := map[at]bool{}
	for svc := range s.Services.All() {
		for _, l := range homes.Left(s, svc) {
			left[at{l.From.Node, l.Name}] = true
		}
	}
	return func(d *volumes.DataDir) bool { return left[at{d.Node, d.Name}] || volumes.Named(s, d.Name) != nil }
}
