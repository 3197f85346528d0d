package imagehost

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/exec/images"
	"skep/exec/room"
)

// maxOldBuilds bounds the builds that nothing names on a disk with much room. The leader's index has a limit, too.
const maxOldBuilds = 200

// GCStore is the node's images.
type GCStore interface {
	Unused() []images.Unused
	Evict(images.Unused) (bool, error)
	Leftovers() int64
	Sweep() (int64, error)
	CanSweep() error
}

// Collector offers the images that a node can do without. All fields are required.
type Collector struct {
	Store GCStore
	// Keep reports whether the node file forbids the removal of images.
	Keep func() bool
	// Ask returns the leader's verdict on each image.
	Ask func(context.Context, *NeedsRequest) ([]Verdict, error)
	// RemoveContainer removes that of an ended task.
	RemoveContainer func(ctx context.Context, id string) error
}

// kindOf returns what the loss of an image would be, or false if it must stay.
func kindOf(u images.Unused, v Verdict) (room.Kind, bool) {
	isReplaceable := u.Pulled || u.Pushed || u.Derived && v.Elsewhere
	isDiscarded := u.Derived && (len(u.Tags) == 0 || u.Superseded)
	switch {
	case v.Need == Needed, !isReplaceable && !isDiscarded:
		return 0, false
	case v.Need == ByOldRelease, len(u.Ended) > 0:
		return room.ReleaseImage, true
	case isDiscarded:
		return room.OldBuild, true
	}
	return room.PulledImage, true
}

// Spares returns the images that may go, the least recently used first. Without a leader it knows of none.
func (c *Collector) Spares(ctx context.Context) ([]room.Spare, error) {
	sweep := func(context.Context) error {
		_, err := c.Store.Sweep()
		return err
	}
	var spares []room.Spare
	if size := c.Store.Leftovers(); size > 0 {
		spares = append(spares, room.Spare{Kind: room.BuildCache, Name: "layers without an image", Size: size, Drop: sweep})
	}
	if c.Keep() {
		return spares, nil
	}
	unused := c.Store.Unused()
	verdicts, err := c.Ask(ctx, askAbout(false, unused...))
	if err != nil {
		return spares, err
	}
	return append(spares, c.offer(unused, verdicts)...), nil
}

func (c *Collector) offer(unused []images.Unused, verdicts []Verdict) (spares []room.Spare) {
	type candidate struct {
		images.Unused
		kind room.Kind
	}
	var candidates []candidate
	stays := map[digest.Digest]bool{} // by layer
	for i, u := range unused {
		if kind, ok := kindOf(u, verdicts[i]); ok {
			if _, alone := kindOf(u, Verdict{Need: verdicts[i].Need}); !alone && verdicts[i].NotYet {
				u.Used = time.Now() // like a fresh image, it is waited for
			}
			candidates = append(candidates, candidate{u, kind})
			continue
		}
		for layer := range u.Layers {
			stays[layer] = true
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.kind, b.kind), a.Used.Compare(b.Used)) })
	// A layer is freed with the last image that has it, so we count from the end.
	counted, oldBuilds := map[digest.Digest]bool{}, 0
	for _, u := range slices.Backward(candidates) {
		s := room.Spare{Kind: u.kind, Name: u.ID.String(), Used: u.Used, Delivered: u.Delivered}
		s.Drop = func(ctx context.Context) error { return c.remove(ctx, u.Unused, u.kind) }
		helps := false
		for layer, size := range u.Layers {
			helps = helps || !stays[layer]
			if !stays[layer] && !counted[layer] {
				s.Size += size
			}
			counted[layer] = true
		}
		if u.kind == room.OldBuild {
			oldBuilds++
			s.Surplus = oldBuilds > maxOldBuilds
		}
		if helps || s.Surplus {
			spares = append(spares, s)
		}
	}
	slices.Reverse(spares)
	return spares
}

// remove asks the leader again, since a deploy or a rollback may have named the image meanwhile.
func (c *Collector) remove(ctx context.Context, u images.Unused, offered room.Kind) error {
	if err := c.Store.CanSweep(); err != nil {
		return err // the image would be lost, and no space freed
	}
	verdicts, err := c.Ask(ctx, askAbout(true, u))
	if err != nil {
		return err
	}
	if kind, ok := kindOf(u, verdicts[0]); !ok || kind > offered {
		return room.ErrKept
	}
	for _, id := range u.Ended {
		if err = c.RemoveContainer(ctx, id); err != nil {
			return err
		}
	}
	if removed, err := c.Store.Evict(u); removed || err != nil {
		return err
	}
	return room.ErrKept
}
