package builder

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"

	"skep/exec/images"
	"skep/exec/room"
	"skep/exec/taskerr"
)

// Cache mounts are the cheapest loss on a full disk, but the disk's owner cannot take those of a running build. So a
// step that lacks room empties them itself, and runs again.
//
// One step may fill a mount for a later one, as "pnpm fetch" does for "pnpm install --offline". Once the mount has been
// emptied, for whatever reason, the later step would fail for as long as the earlier one is cached. So the build then
// runs both again.

// worthARerun is the size from which a cache mount is emptied for its own build.
const worthARerun = 16 << 20

// mountUses is what a build knows of its cache mounts.
type mountUses struct {
	// large has the records, by key, of the mounts that were large before a step ran.
	large map[string]*record
	// emptied is set once the build has given those up.
	emptied bool
	// steps has the times of creation of the steps so far that name a mount, by its key.
	steps map[string][]time.Time
	// needsRefill is set if a step has failed on a mount that lacks the work of earlier steps.
	needsRefill bool
}

func (m *mountUses) mayEmpty() bool { return len(m.large) > 0 && !m.emptied }

// addLayerWithinRoom makes the layer of a step, if need be in the room of the build's cache mounts.
func (j *job) addLayerWithinRoom(ctx context.Context, write func(io.Writer) error) (images.Layer, error) {
	l, err := j.work.AddLayer(ctx, write)
	if !errors.Is(err, syscall.ENOSPC) || !j.mounts.mayEmpty() {
		return l, err
	}
	j.mounts.emptied = true
	j.warn("the node is low on disk space, so this step runs again with empty cache mounts")
	for key, r := range j.mounts.large {
		if err = j.cache.removeWhenUnused(ctx, key, r); err != nil {
			return l, err
		}
	}
	return j.work.AddLayer(ctx, write)
}

// removeWhenUnused waits for the steps of other builds that have a mount. One of those may remove it first.
func (c *cache) removeWhenUnused(ctx context.Context, key string, r *record) error {
	for {
		c.mu.Lock()
		isGone, busy := c.records[key] != r, r.busy
		c.mu.Unlock()
		if isGone {
			return nil
		}
		if busy == nil {
			if err := c.removeUnused(key); !errors.Is(err, room.ErrKept) {
				return err
			}
			continue
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// noteLargeMounts is called with the directories of a step's cache mounts, before it runs.
func (j *job) noteLargeMounts(dirs []string) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	for _, dir := range dirs {
		if key := filepath.Base(dir); j.cache.records[key].Size >= worthARerun {
			j.mounts.large[key] = j.cache.records[key]
		}
	}
}

// noteOutcome is called after each RUN, also one from the cache.
func (s *stage) noteOutcome(ctx context.Context, mounts []*instructions.Mount, outcome error) {
	_, exited := errors.AsType[*taskerr.ExitError](outcome)
	for _, m := range mounts {
		if m.Type != instructions.MountTypeCache {
			continue
		}
		c, _ := s.cacheMount(ctx, m) // the step has reported any error
		key := c.key()
		if outcome == nil {
			s.mounts.steps[key] = append(s.mounts.steps[key], *s.image.History[len(s.image.History)-1].Created)
		} else if exited && s.cache.forgetOlderThanMount(key, s.mounts.steps[key]) {
			s.mounts.needsRefill = true
		}
	}
}

// forgetOlderThanMount removes those of some steps that ran before a mount was made, and reports whether there were any.
func (c *cache) forgetOlderThanMount(key string, steps []time.Time) (found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mount := c.records[key]
	steps = slices.DeleteFunc(slices.Clone(steps), func(ran time.Time) bool { return mount != nil && ran.After(mount.Result.Created) })
	c.forgetLocked(func(r *record) bool { return !r.Mount && slices.ContainsFunc(steps, r.Result.Created.Equal) })
	return len(steps) > 0
}
