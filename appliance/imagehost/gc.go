package imagehost

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/exec/images"
)

const (
	// Shares of the disk in per cent: removal starts above high and ends at low, if the
	// candidates take at least worthwhile.
	high, low, worthwhile = 80, 70, 1
	// minAge lets a pull be followed by its container, and a build by its push.
	minAge = 2 * time.Minute
	// period is the time between two looks at the disk; a change of images causes one, too.
	period = 30 * time.Second
	// answerTime is how long the leader may take. Its permission is valid for minutes.
	answerTime = 10 * time.Second
)

// Disk is the state of a file system in bytes, as df shows it.
type Disk struct{ Used, Available uint64 }

func (d Disk) share(percent uint64) uint64 { return (d.Used + d.Available) / 100 * percent }

// GCStore is the node's images.
type GCStore interface {
	Changed() <-chan struct{}
	Unused() []images.Unused
	Evict(images.Unused) (bool, error)
}

// Collector removes the images of one node. All exported fields are required.
type Collector struct {
	Store GCStore
	// Disk returns the state of the store's file system, or the zero value if nothing is to be removed.
	Disk func() Disk
	// Ask returns the leader's decision.
	Ask    func(context.Context, *GCRequest) (*GCReply, error)
	Logger *slog.Logger

	failure atomic.Pointer[error]
}

// Failure returns why the last look at a disk that fills up could not remove an image, or nil.
func (c *Collector) Failure() error {
	if err := c.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Run removes images until ctx ends.
func (c *Collector) Run(ctx context.Context) error {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		changed := c.Store.Changed()
		if err := c.Collect(ctx, time.Now()); err != nil && ctx.Err() == nil {
			c.Logger.WarnContext(ctx, "could not remove unused images", "err", err)
		}
		if d := c.Disk(); d.Used > d.share(high) {
			changed = nil // a look at all images for each change would cost too much
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-changed:
		}
	}
}

// Collect looks at the disk once, and removes what is due.
func (c *Collector) Collect(ctx context.Context, now time.Time) error {
	err := c.collect(ctx, now)
	c.failure.Store(&err)
	return err
}

func (c *Collector) collect(ctx context.Context, now time.Time) error {
	disk := c.Disk()
	if disk.Used <= disk.share(high) {
		return nil
	}
	for _, u := range candidates(c.Store.Unused(), disk, now) {
		if disk = c.Disk(); disk.Used <= disk.share(low) {
			break
		}
		if err := c.remove(ctx, u); err != nil {
			return err
		}
	}
	return nil
}

// candidates returns the images that are old enough, the least recently used first.
func candidates(all []images.Unused, disk Disk, now time.Time) []images.Unused {
	// An image whose layers all belong to images in use would free nothing.
	all = slices.DeleteFunc(all, func(u images.Unused) bool { return now.Sub(u.Used) < minAge || len(u.Layers) == 0 })
	var size uint64
	counted := map[digest.Digest]bool{}
	for _, u := range all {
		for layer, n := range u.Layers {
			if !counted[layer] {
				size += uint64(n)
			}
			counted[layer] = true
		}
	}
	if size < disk.share(worthwhile) {
		return nil
	}
	slices.SortStableFunc(all, func(a, b images.Unused) int { return a.Used.Compare(b.Used) })
	return all
}

func (c *Collector) remove(ctx context.Context, u images.Unused) error {
	limited, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	reply, err := c.Ask(limited, &GCRequest{ID: u.ID, Targets: u.Targets, Manifests: u.Manifests, Tags: u.Tags, Pulled: u.Pulled})
	if err != nil || !reply.Remove {
		return err
	}
	removed, err := c.Store.Evict(u)
	if removed {
		c.Logger.InfoContext(ctx, "removed unused image from a disk that fills up", "image", u.ID, "tags", u.Tags, "used", u.Used)
	}
	return err
}
