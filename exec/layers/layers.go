// Package layers stores the unpacked file systems of image layers, to be the lower
// directories of an overlay mount.
//
// A layer is unpacked once per diffID (the digest of its uncompressed tar), by one caller at
// a time, and is immutable afterwards. The store has only complete layers that are verified
// and synced. The package does not fetch layers, and does not mount them.
//
// A tar is untrusted. It is unpacked in a thread whose root is the layer's directory, so no path in it can leave that;
// absolute names and links start there. Unpacking fails with [ErrRefused], which names the entry, if a layer is too
// large (see [Limits]), if a name or hard link points outside the layer, or if a file would be created through a
// relative link that does so.
//
// Device nodes are made. They give no access: a container's cgroup decides which devices it may
// open, and the node opens only regular files of an image.
//
// Whiteouts are converted to the form that overlayfs uses. If a layer both deletes a path and contains it, it replaces
// the path in the layers below. If a layer occurs twice in an image, only its topmost position counts.
package layers

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"skep/exec/content"
	"skep/exec/room"
	"skep/store/durable"
)

// ErrRefused is the error of a layer that does not match its digest, or that has content
// which no image may have.
var ErrRefused = errors.New("layer refused")

// Limits bound one layer.
type Limits struct {
	// Bytes is the largest uncompressed size.
	Bytes int64
	// Entries is the largest number of files.
	Entries int
	// Window is the largest window of a zstd frame, or dictionary of an xz block.
	Window uint64
}

// DefaultLimits returns limits that all usual images keep.
func DefaultLimits() Limits {
	return Limits{Bytes: 10 << 30, Entries: 2_000_000, Window: 128 << 20}
}

// Info describes an unpacked layer. It is stored as JSON beside the files.
type Info struct {
	// Size is the bytes of its files.
	Size int64
	// Disk is Size with each file rounded up to whole blocks. It is zero if it was not recorded.
	Disk int64 `json:",omitempty"`
	// Blob is the blob it was unpacked from, if any.
	Blob digest.Digest `json:",omitempty"`
	// Implied are the directories ("." is the root) that have no entry in the tar, only
	// files in them. Their mode and owner are defaults.
	Implied []string `json:",omitempty"`
}

// Store is a directory of unpacked layers.
type Store struct {
	// Room, unless it is nil, keeps a layer from taking the disk's reserve.
	Room *room.Owner

	dir    string
	limits Limits

	mu         sync.Mutex
	running    map[digest.Digest]chan struct{} // closed when the unpacking ended
	noDirLayer map[digest.Digest]bool          // chains, by DirLayerID, that need no such layer
}

// Open makes the store's directories below dir and empties its tmp. It removes layers whose
// info.json is damaged from the store.
func Open(dir string, limits Limits) (*Store, error) {
	s := &Store{dir: dir, limits: limits, running: map[digest.Digest]chan struct{}{}, noDirLayer: map[digest.Digest]bool{}}
	if err := os.RemoveAll(s.tmp()); err != nil {
		return nil, fmt.Errorf("wipe temporary layers: %w", err)
	}
	for _, d := range []string{s.tmp(), s.layers()} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			return nil, fmt.Errorf("open layer store: %w", err)
		}
	}
	for d := range s.All() {
		if _, err := s.Info(d); err != nil {
			s.setAside(d)
		}
	}
	return s, nil
}

// setAside renames a damaged layer, so that it can be unpacked again. It deletes a copy that was
// set aside before.
func (s *Store) setAside(d digest.Digest) {
	if os.RemoveAll(s.home(d)+durable.DamagedSuffix) == nil {
		_, _ = durable.SetAside(s.home(d)) // if it fails, the next use of the layer does
	}
}

func (s *Store) tmp() string    { return filepath.Join(s.dir, "tmp", "layers") }
func (s *Store) layers() string { return filepath.Join(s.dir, "layers", "sha256") }

func (s *Store) home(d digest.Digest) string { return filepath.Join(s.layers(), d.Encoded()) }

// Path returns the root directory of an unpacked layer. The digest must be valid.
func (s *Store) Path(diffID digest.Digest) string {
	return filepath.Join(s.home(diffID), "fs")
}

// Has reports whether the layer is unpacked.
func (s *Store) Has(diffID digest.Digest) bool {
	if content.Check(diffID) != nil {
		return false
	}
	_, err := os.Stat(s.Path(diffID))
	return err == nil
}

// Info describes an unpacked layer.
func (s *Store) Info(diffID digest.Digest) (Info, error) {
	if err := content.Check(diffID); err != nil {
		return Info{}, err
	}
	b, err := os.ReadFile(filepath.Join(s.home(diffID), "info.json"))
	if os.IsNotExist(err) {
		return Info{}, fmt.Errorf("layer %s: %w", diffID, errdefs.ErrNotFound)
	}
	if err != nil {
		return Info{}, fmt.Errorf("read layer %s: %w", diffID, err)
	}
	var info Info
	if err := json.Unmarshal(b, &info); err != nil {
		return Info{}, fmt.Errorf("read layer %s: %w", diffID, err)
	}
	return info, nil
}

// All yields the diffIDs of all unpacked layers.
func (s *Store) All() iter.Seq[digest.Digest] { return content.DigestsIn(s.layers()) }

// Make adds a layer unless the store has it. While one caller fills it, the others wait; if
// that one fails, the next tries. fill gets the layer's empty root directory, owned by root
// and of mode 0755.
func (s *Store) Make(ctx context.Context, diffID digest.Digest, fill func(root string) (Info, error)) error {
	if err := content.Check(diffID); err != nil {
		return err
	}
	for {
		if s.Has(diffID) {
			return nil
		}
		s.mu.Lock()
		done, busy := s.running[diffID]
		if !busy {
			done = make(chan struct{})
			s.running[diffID] = done
		}
		s.mu.Unlock()
		if busy {
			select {
			case <-done:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		defer func() {
			s.mu.Lock()
			delete(s.running, diffID)
			s.mu.Unlock()
			close(done)
		}()
		if s.Has(diffID) { // it ended between the look and the lock
			return nil
		}
		return s.make(diffID, fill)
	}
}

// make fills a directory in tmp and renames it.
func (s *Store) make(diffID digest.Digest, fill func(root string) (Info, error)) (err error) {
	tmp, err := os.MkdirTemp(s.tmp(), "layer-*")
	if err != nil {
		return fmt.Errorf("create layer: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(tmp))
		}
	}()
	root := filepath.Join(tmp, "fs")
	if err = os.Mkdir(root, 0o755); err != nil {
		return fmt.Errorf("create layer: %w", err)
	}
	if err = os.Chmod(root, 0o755); err != nil { // whatever the umask
		return fmt.Errorf("create layer: %w", err)
	}
	info, err := fill(root)
	if err != nil {
		return err
	}
	b, err := json.Marshal(info)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(tmp, "info.json"), b, 0o600); err != nil {
		return fmt.Errorf("record layer: %w", err)
	}
	if err := durable.SyncDisk(tmp); err != nil {
		return fmt.Errorf("sync layer: %w", err)
	}
	if err := os.Rename(tmp, s.home(diffID)); err != nil {
		return fmt.Errorf("store layer: %w", err)
	}
	return durable.SyncDir(s.layers())
}

// Detach removes a layer from the store by a rename. The returned function deletes its files,
// which takes longer. The caller makes sure that the layer is not in use.
func (s *Store) Detach(diffID digest.Digest) (func() error, error) {
	if err := content.Check(diffID); err != nil {
		return nil, err
	}
	// No directory is made for it: that needs room, and this may be the remedy for a full disk.
	tmp := filepath.Join(s.tmp(), "gone-"+rand.Text())
	if err := os.Rename(s.home(diffID), tmp); err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("remove layer: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.noDirLayer)
	return func() error { return os.RemoveAll(tmp) }, nil
}
