package builder

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/exec/images"
	"skep/store/durable"
)

// record is a step or a cache mount. It is stored as JSON under these field names.
type record struct {
	Result      result
	Mount       bool `json:",omitempty"`
	Description string
	Size        int64
	Used        time.Time
	Uses        int

	// context marks the copy of a client's folder. It is not saved, because a power cut may have left files
	// with the right size and time, but without their content.
	context bool
	// sections has what a context of skep build consists of. It is nil while that is not known.
	sections map[string]section
	holder   *images.Workspace // keeps the layer in the image store
	busy     chan struct{}     // of a mount that is in use; closed when that ends
	// users counts the steps that have a mount, and shared says that more may join them.
	users  int
	shared bool
	// madeBy has run the step, or has asked for the mount to be emptied. outdated is set until that has happened.
	madeBy   rerun
	outdated bool
}

// cache has the results of steps, and the directories of RUN --mount=type=cache. It is written
// to the disk after each build. To lose it only costs time.
type cache struct {
	dir    string
	images *images.Store
	locks  sync.Map // see [cache.lock]
	// sequence numbers the starts and ends of builds.
	sequence atomic.Uint64

	mu      sync.Mutex
	records map[string]*record
}

func newCache(dir string, store *images.Store) *cache {
	return &cache{dir: dir, images: store, records: map[string]*record{}}
}

func (c *cache) file() string               { return filepath.Join(c.dir, "cache.json") }
func (c *cache) mountDir(key string) string { return filepath.Join(c.dir, "mounts", key) }

// load reads the records whose layers exist, and removes the mounts that have no record.
func (c *cache) load() error {
	var stored map[string]record
	data, err := os.ReadFile(c.file())
	if err == nil {
		err = json.Unmarshal(data, &stored)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	for key, r := range stored {
		if digest.SHA256.Validate(key) == nil {
			c.add(key, &r)
		}
	}
	mounts, _ := os.ReadDir(c.mountDir("")) // missing before the first
	for _, m := range mounts {
		if c.records[m.Name()] == nil {
			err = errors.Join(err, os.RemoveAll(c.mountDir(m.Name())))
		}
	}
	return err
}

// save writes the records. The caller holds mu.
func (c *cache) save() error {
	kept := maps.Clone(c.records)
	maps.DeleteFunc(kept, func(_ string, r *record) bool { return r.context })
	data, err := json.Marshal(kept)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(c.file(), data, 0o600)
}

// add adds a record, unless its layer is gone. The caller holds mu.
func (c *cache) add(key string, r *record) {
	r.holder = c.images.Workspace()
	if l := r.Result.Layer; l != nil {
		if !r.holder.Hold(*l) {
			r.holder.Close()
			return
		}
		r.Size = r.holder.Size(*l)
	}
	c.records[key] = r
}

// put stores the result of a step under the last of its keys, and drops what the others have.
func (c *cache) put(keys []string, description string, r result, by rerun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		if old := c.records[key]; old != nil {
			old.holder.Close()
			delete(c.records, key)
		}
	}
	c.add(keys[len(keys)-1], &record{Result: r, Description: fmt.Sprintf("%.200s", description), Used: r.Created, Uses: 1, madeBy: by})
}

// has reports whether the cache has a record.
func (c *cache) has(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records[key] != nil
}

// get returns the result of a step, and adds its layer to a workspace.
func (c *cache) get(key string, w *images.Workspace, step rerun) (result, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.records[key]
	if r == nil || !step.accepts(r.madeBy) || r.Result.Layer != nil && !w.Hold(*r.Result.Layer) {
		return result{}, false
	}
	r.Used, r.Uses = time.Now(), r.Uses+1
	return r.Result, true
}
