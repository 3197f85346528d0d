package builder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

// cacheMount is a directory that stays from one build to the next.
type cacheMount struct {
	id             string
	uid, gid, mode int
}

func (m cacheMount) key() string { return digest.FromString(fmt.Sprint("mount", m)).Encoded() }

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
	for _, m := range mounts {
		dir := c.mountDir(m.key())
		if _, missing := os.Stat(dir); missing != nil {
			err = errors.Join(err, os.MkdirAll(dir, 0o700), os.Chown(dir, m.uid, m.gid), unix.Chmod(dir, uint32(m.mode)))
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
			c.add(m.key(), &record{Result: result{Created: time.Now()}, Mount: true, Description: "cached mount " + m.id})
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
