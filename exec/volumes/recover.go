package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// hiddenDirs returns the directories of copies and unpacked backups.
func hiddenDirs(dir string) (dirs []string) {
	ids, _ := os.ReadDir(filepath.Join(dir, hiddenDir)) // most nodes have none
	for _, id := range ids {
		for _, role := range []Role{Copy, Unpacked} {
			if path := filepath.Join(dir, hiddenDir, id.Name(), string(role)); exists(path) {
				dirs = append(dirs, path)
			}
		}
	}
	return dirs
}

// straighten finishes or undoes the change of role that a directory was in when the node ended, and
// reports whether it has moved the directory.
func (d *disk) straighten(dir string, n *metadata) bool {
	// A change of role can leave only these in the wrong place: see the top of place.go.
	isAside := n.DivergedFrom != ""
	isHidden := n.Swarm != nil && n.Swarm.Role.hidden()
	if !isAside && !isHidden {
		return false
	}
	// A directory that is being removed must not return, and no other is replaced.
	if beingRemoved(filepath.Base(dir)) || exists(d.placeOf(*n)) {
		return false
	}
	if err := d.move(dir, d.placeOf(*n)); err != nil {
		d.log.Warn("could not move a volume to its correct directory", "dir", dir, "err", err)
		return false
	}
	d.tidy(dir)
	return true
}

// loadHidden reads the metadata of a copy or an unpacked backup. If they are damaged, its data is
// set aside: it may be the last.
func (cat *catalog) loadHidden(dir string) error {
	n, err := parseMetadata(dir)
	hasDiverged := err == nil && n.DivergedFrom != ""
	switch {
	case err == nil && cat.placeOf(*n) == dir:
		cat.hidden[dir] = *n
		return nil
	case hasDiverged && cat.straighten(dir, n):
		cat.vols[n.Name] = newEntry(*n) // it was being set aside, and now is
		return nil
	case !hasData(dir):
		return cat.discard(dir) // it has neither usable metadata nor files
	}
	// The volume's name is lost with the metadata, so the data is named after the ID in its path.
	lost := fresh()
	lost.Name = filepath.Base(filepath.Dir(dir))
	lost = cat.asideOf(lost)
	if err = errors.Join(cat.write(dir, lost), cat.move(dir, cat.placeOf(lost))); err == nil {
		cat.vols[lost.Name] = newEntry(lost)
	}
	return err
}

// OfSwarm describes what a directory of volumes has of the swarm's. It changes nothing.
func OfSwarm(dir string) (found []string) {
	dirs := hiddenDirs(dir)
	entries, _ := os.ReadDir(dir) // then there is nothing to lose
	for _, e := range entries {
		if valid(e.Name()) {
			dirs = append(dirs, filepath.Join(dir, e.Name()))
		}
	}
	for _, d := range dirs {
		switch n, err := parseMetadata(d); {
		case err != nil:
		case n.Swarm != nil:
			found = append(found, fmt.Sprintf("%s (%s)", n.Name, n.Swarm.Role))
		case n.DivergedFrom != "":
			found = append(found, n.Name+" (set aside)")
		}
	}
	return found
}
