package builder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

// cacheMount is a directory that stays from one build to the next.
type cacheMount struct {
	id             string
	uid, gid, mode int
	// seed, which may be nil, makes the files that the mount begins with and returns their path.
	seed func() (string, error)
	// folder is set if the directory is the copy of a client's folder of that name.
	folder string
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

// lockMounts waits until no other step uses any of the mounts, and makes those that are missing.
func (c *cache) lockMounts(ctx context.Context, mounts []cacheMount) (unlock func(), err error) {
	mine := make(chan struct{})
	for other := c.tryLock(mounts, mine); other != nil; other = c.tryLock(mounts, mine) {
		select {
		case <-other:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return c.makeLocked(ctx, mounts, mine)
}

// lockContext returns the directory for a folder of a client. Builds that use a folder at the same time get one each.
func (c *cache) lockContext(ctx context.Context, key, folder string) (dir string, unlock func(), err error) {
	mine := make(chan struct{})
	for n := 0; ; n++ {
		m := cacheMount{id: fmt.Sprint(key, " ", n), mode: 0o755, folder: folder}
		if c.tryLock([]cacheMount{m}, mine) == nil {
			unlock, err = c.makeLocked(ctx, []cacheMount{m}, mine)
			return c.mountDir(m.key()), unlock, err
		}
	}
}

// makeLocked makes those of the caller's mounts that are missing.
func (c *cache) makeLocked(ctx context.Context, mounts []cacheMount, mine chan struct{}) (unlock func(), err error) {
	for _, m := range mounts {
		dir := c.mountDir(m.key())
		if _, statErr := os.Stat(dir); statErr != nil {
			err = errors.Join(err, m.make(dir))
		}
	}
	unlock = func() { c.unlock(context.WithoutCancel(ctx), mounts, mine) }
	if err != nil {
		unlock()
		return nil, fmt.Errorf("make cache mount: %w", err)
	}
	return unlock, nil
}

// tryLock takes all mounts and returns nil, or none and returns the channel of their user.
func (c *cache) tryLock(mounts []cacheMount, mine chan struct{}) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range mounts {
		if r := c.records[m.key()]; r != nil && r.busy != nil {
			return r.busy
		}
	}
	for _, m := range mounts {
		if c.records[m.key()] == nil {
			c.add(m.key(), m.record())
		}
		r := c.records[m.key()]
		r.busy, r.Used, r.Uses = mine, time.Now(), r.Uses+1
	}
	return nil
}

func (c *cache) unlock(ctx context.Context, mounts []cacheMount, mine chan struct{}) {
	sizes := map[string]int64{}
	for _, m := range mounts {
		usage, _ := cfs.DiskUsage(ctx, c.mountDir(m.key())) // the next use measures again
		sizes[m.key()] = usage.Size
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, size := range sizes {
		c.records[key].Size, c.records[key].busy = size, nil
	}
	close(mine)
}
