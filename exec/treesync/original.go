package treesync

import (
	"skep/exec/fstree"
)

// mirrored lets a sender that reads a mirror report the stamps of the original files. A mirror is a local snapshot of a
// volume's directory. A stamp is a file's inode and ctime, by which the receiver skips unchanged files in the next
// transfer.
//
// A standby copy is updated from the mirror, but the last transfer of a move reads the original directory. If the
// receiver knew only the mirror's stamps, that transfer would compare every byte while the tasks are stopped.
type mirrored struct {
	// identity names the original directory and this boot of the machine, for which the stamps are valid.
	identity string
	// listing and answering look up the original stamps. Each can be read only once, in the order of a walk,
	// and the sender passes over the tree twice: to list it, and to answer the receiver's requests.
	listing, answering Originals
}

// openMirrored opens the stamps for a mirror of the directory original. source is the name under which the receiver
// knows that directory.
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

// restamp returns an entry of the mirror with the stamp of its original. That stamp is unknown for a file that changed
// around the time of the snapshot. Such an entry is returned unchanged, and the receiver must not use its stamp to skip
// the file later.
func restamp(e *fstree.Entry, originals Originals) (restamped *fstree.Entry, known bool) {
	stamp, known := originals.Stamp(e)
	if !known {
		return e, false
	}
	restamped = new(*e)
	restamped.Stamp = stamp
	return restamped, true
}
