package builder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// cacheMount is a directory that stays from one build to the next.
type cacheMount struct {
	id             string
	uid, gid, mode int
	// seed, which may be nil, makes the files that the mount begins with and returns their path.
	seed func() (string, error)
	// folder is set if the directory is the copy of a client's folder of that name.
	folder string
	// sharing says what happens while another step has the mount. Empty means shared.
	sharing instructions.ShareMode
	// step is set with --no-cache. The mount then begins empty, once for all builds that run together.
	step rerun
}

// key is a format: stored mounts have such names.
func (m cacheMount) key() string {
	if m.folder != "" { // no RUN can name it
		return digest.FromString("context " + m.id).Encoded()
	}
	return digest.FromString(fmt.Sprintf("mount{%s %d %d %d}", m.id, m.uid, m.gid, m.mode)).Encoded()
}

func (m cacheMount) record() *record {
	r := &record{Result: result{Created: time.Now()}, Mount: true, Description: "cached mount " + m.id}
	if m.folder != "" {
		r.context, r.Description = true, "local source for "+m.folder
	}
	return r
}

// make makes the mount's directory.
func (m cacheMount) make(dir string) error {
	if m.seed == nil {
		return errors.Join(os.MkdirAll(dir, 0o700), os.Chown(dir, m.uid, m.gid), unix.Chmod(dir, uint32(m.mode)))
	}
	files, err := m.seed()
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(dir), 0o700), os.Rename(files, dir))
}

func (m cacheMount) isShared() bool {
	return m.sharing == "" || m.sharing == instructions.MountSharingShared
}

// lockMounts waits until a step may use all of the mounts, and returns their directories.
func (c *cache) lockMounts(ctx context.Context, mounts []cacheMount) (dirs []string, unlock func(), err error) {
	keys, busy := c.tryLock(mounts)
	for ; busy != nil; keys, busy = c.tryLock(mounts) {
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	unlock = func() { c.unlock(keys) }
	for i, key := range keys {
		if err = c.prepareMount(ctx, key, mounts[i]); err != nil {
			unlock()
			return nil, nil, fmt.Errorf("make cache mount: %w", err)
		}
		dirs = append(dirs, c.mountDir(key))
	}
	return dirs, unlock, nil
}

// lockContext returns the directory for a folder of a client. Builds that use a folder at the same time get one each.
func (c *cache) lockContext(ctx context.Context, key, folder string) (dir string, unlock func(), err error) {
	dirs, unlock, err := c.lockMounts(ctx, []cacheMount{{id: key, mode: 0o755, folder: folder, sharing: instructions.MountSharingPrivate}})
	if err != nil {
		return "", nil, err
	}
	return dirs[0], unlock, nil
}

// prepareMount makes a directory that is missing or outdated. Of the steps that share it, the first does so.
func (c *cache) prepareMount(ctx context.Context, key string, m cacheMount) error {
	unlock, err := c.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	c.mu.Lock()
	outdated := c.records[key].outdated
	c.records[key].outdated = false
	c.mu.Unlock()
	dir := c.mountDir(key)
	if _, err = os.Stat(dir); err == nil && !outdated {
		return nil
	}
	return errors.Join(os.RemoveAll(dir), m.make(dir))
}

// tryLock takes all mounts and returns their keys, or takes none and returns a channel to wait for.
func (c *cache) tryLock(mounts []cacheMount) (keys []string, busy <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range mounts {
		for !c.records[m.key()].admits(m) {
			if m.sharing != instructions.MountSharingPrivate {
				return nil, c.records[m.key()].busy
			}
			m.id += "\x00" // a further directory
		}
		keys = append(keys, m.key())
	}
	for i, m := range mounts {
		if c.records[keys[i]] == nil {
			c.add(keys[i], m.record())
		}
		r := c.records[keys[i]]
		if r.users == 0 {
			r.busy, r.shared = make(chan struct{}), m.isShared()
		}
		if !m.step.accepts(r.madeBy) {
			r.madeBy, r.outdated = m.step, true
		}
		r.users++
		r.Used, r.Uses = time.Now(), r.Uses+1
	}
	return keys, nil
}

// admits reports whether a step may use a mount now. r may be nil. A mount is not emptied under its users.
func (r *record) admits(m cacheMount) bool {
	return r == nil || r.users == 0 || r.shared && m.isShared() && m.step.accepts(r.madeBy)
}

func (c *cache) unlock(keys []string) {
	for _, key := range keys {
		size := c.measure(key)
		c.mu.Lock()
		r := c.records[key]
		r.Size = size
		if r.users--; r.users == 0 {
			close(r.busy)
			r.busy = nil
		}
		c.mu.Unlock()
	}
}

// measure returns the size of a mount that the caller has locked.
func (c *cache) measure(key string) (size int64) {
	c.mu.Lock()
	sections := c.records[key].sections
	c.mu.Unlock()
	for _, s := range sections {
		size += s.size
	}
	if sections == nil {
		_ = eachBelow(c.mountDir(key), func(e *fstree.Entry) { // the next use measures again
			if e.Link == "" {
				size += inBlocks(e.Used)
			}
		})
	}
	return size
}

// inBlocks returns about the space that a file takes on the disk.
func inBlocks(size int64) int64 {
	const block = 4096
	return (size + block - 1) / block * block
}
