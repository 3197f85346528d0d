package treesync

import (
	"skep/exec/fstree"
)

// mirrored lets a sender present a mirror as the directory that it shows.
//
// A standby copy is sent the mirror, and the last round of a move is sent the directory itself. If
// the receiver knew only the mirror's stamps, that round would compare every byte while the tasks
// are stopped.
type mirrored struct {
	// identity is what the original's stamps are valid for.
	identity string
	// The sender goes through the tree twice, each time in the order of a walk.
	listing, answering Originals
}

func openMirrored(mirror, original, source string) (*mirrored, error) {
	tree, err := fstree.OpenRoot(original)
	if err != nil {
		return nil, err
	}
	defer tree.Close()
	forMirror, err := identify(tree, original)
	if err != nil {
		return nil, err
	}
	forReceiver, err := identify(tree, source)
	if err != nil {
		return nil, err
	}
	dir := ReplicaDir(mirror)
	return &mirrored{identity: forReceiver, listing: dir.Originals(forMirror), answering: dir.Originals(forMirror)}, nil
}

func (m *mirrored) close() {
	m.listing.Close()
	m.answering.Close()
}

// restamp returns an entry of the mirror with the stamp of its original. That is unknown for a file
// that changed around the snapshot. Such an entry keeps its own stamp, and must not be remembered.
func restamp(e *fstree.Entry, originals Originals) (restamped *fstree.Entry, known bool) {
	stamp, known := originals.Stamp(e)
	if !known {
		return e, false
	}
	restamped = new(*e)
	restamped.Stamp = stamp
	return restamped, true
}
