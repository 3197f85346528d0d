package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"skep/store/durable"
)

// removed begins the name of a directory that is being removed. No volume can have such a
// name.
const removed = ".removed-"

// beingRemoved reports whether [Store.removeLocked] gave a directory its name.
func beingRemoved(name string) bool {
	random, ok := strings.CutPrefix(name, removed)
	return ok && len(random) == 16 && strings.Trim(random, "0123456789abcdef") == ""
}

// load reads the metadata of a volume. If they are missing or damaged, a directory with data
// stays a volume, without labels and options. Any other directory is no volume, and stays as
// it is: see [Store.Strays].
func (s *Store) load(name string) (*metadata, error) {
	dir := filepath.Join(s.cfg.Dir, name)
	n, err := readMetadata(dir, name)
	if err == nil {
		return n, nil
	}
	if used := unmounted(dir, true); used != nil {
		return nil, used
	}
	if beingRemoved(name) {
		return nil, os.RemoveAll(dir)
	}
	none := errors.Is(err, fs.ErrNotExist)
	data, _ := os.ReadDir(filepath.Join(dir, dataDir)) // there may be none
	if none && len(data) == 0 {
		// An interrupted creation leaves empty directories. Only such can be removed this way.
		if valid(name) && !hasForeign(dir) && syscall.Rmdir(filepath.Join(dir, dataDir)) == nil {
			_ = syscall.Rmdir(dir)
		}
		return nil, nil //nolint:nilnil // there is no volume
	}
	if len(data) == 0 {
		return nil, err // it may have had options, so it must be created again
	}
	if !none {
		path := filepath.Join(dir, metadataFile)
		if _, failed := durable.SetAside(path); failed != nil {
			return nil, failed
		}
	}
	s.cfg.Logger.Warn("found a volume without its labels", "volume", name, "err", err)
	st, err := os.Stat(filepath.Join(dir, dataDir))
	if err != nil {
		return nil, err
	}
	n = &metadata{Name: name, Created: st.ModTime().UTC()}
	return n, s.make(*n)
}

func readMetadata(dir, name string) (*metadata, error) {
	b, err := os.ReadFile(filepath.Join(dir, metadataFile))
	if err != nil {
		return nil, err
	}
	var n metadata
	if err := json.Unmarshal(b, &n); err != nil {
		return nil, err
	}
	if n.Name != name {
		return nil, fmt.Errorf("its note is of %q", n.Name)
	}
	return &n, nil
}
