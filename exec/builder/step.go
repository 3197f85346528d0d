package builder

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/reexec"
	"skep/exec/rootfs"
)

// result is what a step adds to an image.
type result struct {
	Created time.Time
	Layer   *images.Layer `json:",omitempty"`
}

// addStep adds a line to the history, with the layer that write writes; nil means none. line
// must have all that the layer depends on, except the image: write is not called if the cache
// has the step.
func (s *stage) addStep(ctx context.Context, line string, write func(io.Writer) error) error {
	key := digest.FromString(s.image.ID().String() + line).Encoded()
	r, found := s.cached(key, line)
	if found {
		s.tell(buildspec.StepCached, "")
	} else {
		r = result{}
		if write != nil {
			l, err := s.work.AddLayer(ctx, write)
			if err != nil {
				return err
			}
			r.Layer = &l
		}
		r.Created = time.Now().UTC()
		s.cache.put(key, s.instruction, r)
	}
	s.image.Append(ocispec.History{Created: &r.Created, CreatedBy: line}, r.Layer)
	return nil
}

func (s *stage) cached(key, line string) (result, bool) {
	if s.noCache {
		return result{}, false
	}
	if usesOwn := len(s.req.CacheFrom) == 0 || s.req.Session != nil; usesOwn {
		if r, ok := s.cache.get(key, s.work); ok {
			return r, true
		}
	}
	for _, other := range s.cacheFrom {
		if r, ok := nextStep(s.image, other, line); ok {
			return r, true
		}
	}
	return result{}, false
}

// nextStep returns the step of another image that follows the whole of image, if it has the line.
func nextStep(image, other *images.Draft, line string) (result, bool) {
	steps, layers := len(image.History), len(image.Blobs)
	if len(other.History) <= steps || len(other.Blobs) < layers ||
		!slices.Equal(image.RootFS.DiffIDs, other.RootFS.DiffIDs[:layers]) ||
		!slices.EqualFunc(image.History, other.History[:steps], func(a, b ocispec.History) bool { return a.CreatedBy == b.CreatedBy }) {
		return result{}, false
	}
	switch next := other.History[steps]; {
	case next.CreatedBy != line || next.Created == nil:
	case next.EmptyLayer:
		return result{Created: *next.Created}, true
	case len(other.Blobs) > layers:
		return result{*next.Created, &images.Layer{DiffID: other.RootFS.DiffIDs[layers], Blob: other.Blobs[layers]}}, true
	}
	return result{}, false
}

// changeFiles adds a step whose layer is what change does to the image's files.
func (s *stage) changeFiles(ctx context.Context, line string, change func(*rootfs.Root) error) error {
	return s.changeOverlay(ctx, line, func(o *rootfs.Overlay) error { return change(o.Merged) })
}

func (s *stage) changeOverlay(ctx context.Context, line string, change func(*rootfs.Overlay) error) error {
	return s.addStep(ctx, line, func(w io.Writer) (err error) {
		dir := filepath.Join(s.dir, "step")
		defer os.RemoveAll(dir)
		o := rootfs.Overlay{Upper: filepath.Join(dir, "upper"), Empty: s.empty()}
		if o.Lower, err = s.work.Dirs(ctx, s.image); err != nil {
			return err
		}
		mount := reexec.Root{Lower: slices.Concat(o.Lower, []string{o.Empty}), Upper: o.Upper, Work: filepath.Join(dir, "work")}
		if err = errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(mount.Upper, 0o755), os.Mkdir(mount.Work, 0o700)); err != nil {
			return err
		}
		if o.Merged, err = rootfs.Mount(ctx, o.Empty, func() error { return mount.Mount(o.Empty) }); err != nil {
			return err
		}
		defer o.Merged.Close()
		if err = change(&o); err != nil {
			return err
		}
		return o.WriteLayer(ctx, w)
	})
}
