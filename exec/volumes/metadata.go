package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"skep/store/durable"
)

// removed begins the name of a directory that is being removed. No volume can have such a
// name.
const removed = ".removed-"

// beingRemoved reports whether [catalog.remove] gave a directory its name.
func beingRemoved(name string) bool {
	random, ok := strings.CutPrefix(name, removed)
	return ok && len(random) == 16 && strings.Trim(random, "0123456789abcdef") == ""
}

// load reads the metadata of a volume. If they are missing or damaged, a directory with data
// stays a volume, without labels and options. Any other directory is no volume, and stays as
// it is: see [Store.Strays].
func (d *disk) load(name string) (*metadata, error) {
	dir := filepath.Join(d.dir, name)
	n, err := parseMetadata(dir)
	switch {
	case err != nil:
		// The metadata are missing or damaged.
	case d.placeOf(*n) == dir:
		return n, nil
	case !d.straighten(dir, n):
		// They belong elsewhere, but not because of a change of role. Somebody may have renamed the directory.
		err = fmt.Errorf("its metadata belongs to volume %q", n.Name)
	case n.Swarm == nil:
		return n, nil // it was being set aside, and now is
	default:
		return nil, nil //nolint:nilnil // it is hidden now
	}
	return d.salvage(name, err)
}

// salvage handles a directory whose metadata could not be used because of err. If it has data, it becomes a
// local volume with new metadata. It returns nil if there is no volume.
func (d *disk) salvage(name string, err error) (*metadata, error) {
	dir := filepath.Join(d.dir, name)
	if err := unmounted(dir, true); err != nil {
		return nil, err
	}
	if beingRemoved(name) {
		return nil, os.RemoveAll(dir) // its removal was decided, and then interrupted
	}
	none := errors.Is(err, fs.ErrNotExist)
	data, _ := os.ReadDir(filepath.Join(dir, dataDir)) // there may be none
	// A directory with keepFile was the swarm's. Such a volume has no options, so it can stay without files.
	empty := len(data) == 0 && !exists(filepath.Join(dir, keepFile))
	if none && empty {
		// An interrupted creation leaves empty directories. Only such can be removed this way.
		onlyOurs := valid(name) && !hasForeign(dir)
		if onlyOurs && syscall.Rmdir(filepath.Join(dir, dataDir)) == nil {
			_ = syscall.Rmdir(dir)
		}
		return nil, nil //nolint:nilnil // there is no volume
	}
	if empty {
		return nil, err // it may have had options, so it must be created again
	}
	if !none {
		path := filepath.Join(dir, metadataFile)
		if _, err := durable.SetAside(path); err != nil {
			return nil, err
		}
	}
	d.log.Warn("found a volume without its labels: its metadata file is missing or damaged", "volume", name, "err", err)
	st, err := os.Stat(filepath.Join(dir, dataDir))
	if err != nil {
		return nil, err
	}
	n := &metadata{Name: name, Created: st.ModTime().UTC()}
	return n, d.make(*n)
}

func parseMetadata(dir string) (*metadata, error) {
	b, err := os.ReadFile(filepath.Join(dir, metadataFile))
	if err != nil {
		return nil, err
	}
	var n metadata
	if err := json.Unmarshal(b, &n); err != nil {
		return nil, err
	}
	// The name, the ID and the role become parts of paths.
	c := n.Swarm
	validClaim := c == nil || valid(c.ID) && slices.Contains([]Role{Home, Closed, Copy, Unpacked}, c.Role)
	if !valid(n.Name) || !validClaim {
		return nil, fmt.Errorf("the metadata of volume %q is not valid", n.Name)
	}
	return &n, nil
}
