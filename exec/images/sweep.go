package images

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
	"skep/exec/layers"
)

// Sweep removes blobs and layers that no image needs and no lease holds. It returns how many
// bytes that freed.
func (s *Store) Sweep() (int64, error) {
	freed, files, err := s.detach()
	errs := []error{err}
	for _, remove := range files {
		errs = append(errs, remove())
	}
	return freed, errors.Join(errs...)
}

// detach is Sweep without the deletion of layers' files, which takes long.
func (s *Store) detach() (freed int64, files []func() error, err error) {
	s.write.Lock()
	defer s.write.Unlock()
	live, unknown := s.live(s.state.Load())
	if unknown != nil {
		// live has logged it, and the pull or removal that sweeps has done its own job.
		return freed, nil, nil
	}
	var errs []error
	for d := range s.blobs.All() {
		if live[d] {
			continue
		}
		n, err := s.blobs.Remove(d)
		freed += n
		errs = append(errs, err)
	}
	for d := range s.layers.All() {
		if live[d] {
			continue
		}
		size := s.unpackedSize(d)
		_, err := s.blobs.IfUnleased(d, func() error {
			remove, err := s.layers.Detach(d)
			if err == nil {
				files = append(files, remove)
				freed += size
			}
			return err
		})
		errs = append(errs, err)
	}
	return freed, files, errors.Join(errs...)
}

// CanSweep returns an error if an image keeps [Store.Sweep] from removing anything.
func (s *Store) CanSweep() error {
	_, err := s.live(s.state.Load())
	return err
}

// live returns the digests of all content of all images. It fails while an image that
// containers use is damaged: its layers must stay, and its manifest does not say which they
// are. A damaged image without containers has to be pulled again in any case. It also fails
// while an image cannot be read, because it may be intact.
func (s *Store) live(st *catalog.Catalog) (map[digest.Digest]bool, error) {
	live := map[digest.Digest]bool{}
	for target, rec := range st.Images {
		live[target], live[rec.Manifest], live[rec.Config] = true, true, true
		for _, index := range rec.Via {
			live[index] = true
		}
		img, err := s.Read(rec)
		if err != nil && len(s.config.InUse(rec.ID())) > 0 {
			s.log.Warn("an image in use is damaged; no image data will be removed until it is pulled again", "image", rec.ID(), "err", err)
			return nil, fmt.Errorf("image %s is in use and damaged, and no image data is removed until it is pulled again: %w", rec.ID(), err)
		}
		if _, isUnreadable := errors.AsType[*fs.PathError](err); isUnreadable {
			s.log.Warn("cannot read an image; no image data will be removed until it can be read or is removed", "image", rec.ID(), "err", err)
			return nil, fmt.Errorf("image %s cannot be read, and no image data is removed until it can be read or is removed: %w", rec.ID(), err)
		}
		if err != nil {
			continue
		}
		for _, l := range img.Content.Layers {
			live[l.Digest] = true
		}
		diffIDs := img.Spec.RootFS.DiffIDs
		live[layers.DirLayerID(diffIDs)] = true
		for _, d := range diffIDs {
			live[d] = true
			if info, err := s.layers.Info(d); err == nil && info.Blob != "" {
				live[info.Blob] = true
			}
		}
	}
	return live, nil
}
