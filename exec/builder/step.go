package builder

import (
	"context"
	"encoding/json"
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
	return s.addStepWith(ctx, line, "", write)
}

// addStepWith is addStep with [rerun.secrets].
func (s *stage) addStepWith(ctx context.Context, line string, secrets digest.Digest, write func(io.Writer) error) error {
	keys := s.keysOf(line, write != nil)
	unlock, err := s.cache.lock(ctx, keys[len(keys)-1])
	if err != nil {
		return err
	}
	defer unlock()
	var step rerun
	if onlyCacheFrom := len(s.req.CacheFrom) > 0 && s.req.Session == nil; s.noCache || onlyCacheFrom {
		step = rerun{build: s.period, secrets: secrets}
	}
	r, found := s.cached(keys, line, step)
	// Another node may have built the image that the service runs. Its step gives that image again, and so replaces
	// no task. A newer step of this node wins, because somebody has asked for it, perhaps with --no-cache.
	if deployed, ok := s.deployedStep(line); ok && (!found || deployed.Created.After(r.Created)) {
		r, found = deployed, true
	}
	if found {
		unlock() // a slow client must not hold up other builds
		s.tell(buildspec.StepCached, "")
	} else {
		r = result{}
		if write != nil {
			l, err := s.addLayerWithinRoom(ctx, write)
			if err != nil {
				return err
			}
			r.Layer = &l
		}
		r.Created = time.Now().UTC()
		s.cache.put(keys, s.instruction, r, step)
	}
	s.image.Append(ocispec.History{Created: &r.Created, CreatedBy: line}, r.Layer)
	return nil
}

// keysOf returns the keys under which the cache may have a step.
func (s *stage) keysOf(line string, hasLayer bool) []string {
	// Version 1.0.0 has stored layers under the first key, too. They come first, so that its images stay the same.
	keys := []string{digest.FromString(s.image.ID().String() + line).Encoded()}
	if hasLayer {
		keys = append(keys, layerKey(s.image, line))
	}
	return keys
}

// layerKey returns the key of a step that makes a layer. It has only what the step can see of the image, so that a
// changed LABEL, EXPOSE or CMD does not run it again. It is a format.
func layerKey(image *images.Draft, line string) string {
	// An earlier step counts even if it has left the same files: it may have filled a cache mount.
	steps := slices.DeleteFunc(slices.Clone(image.History), func(h ocispec.History) bool { return h.EmptyLayer })
	cfg := image.Config
	text, _ := json.Marshal([]any{image.RootFS.DiffIDs, steps, cfg.Env, cfg.User, cfg.WorkingDir, cfg.Shell}) // as for the image's ID
	return digest.FromString(string(text) + line).Encoded()
}

func (s *stage) cached(keys []string, line string, step rerun) (result, bool) {
	for _, key := range keys {
		if r, ok := s.cache.get(key, s.work, step); ok {
			return r, true
		}
	}
	if s.noCache {
		return result{}, false
	}
	for _, other := range s.cacheFrom {
		if r, ok := nextStep(s.image, other, line); ok {
			return r, true
		}
	}
	return result{}, false
}

// deployedStep returns the next step from the image that a deploy is about to replace, if that has it.
func (s *stage) deployedStep(line string) (result, bool) {
	if s.running == nil || s.noCache {
		return result{}, false
	}
	return nextStep(s.image, s.running, line)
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
