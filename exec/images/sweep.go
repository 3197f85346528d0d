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
	for d := range s.blobs.Digests() {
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
	known := s.layerLists.Load()
	live, lists := make(map[digest.Digest]bool, 4*len(st.Images)), make(layerLists, len(st.Images))
	for target, rec := range st.Images {
		live[target], live[rec.Manifest], live[rec.Config] = true, true, true
		for _, index := range rec.Via {
			live[index] = true
		}
		list, isFinal := known.of(rec.Manifest)
		if !isFinal {
			var err error
			if list, isFinal, err = s.layersOf(rec); err != nil {
				return nil, err
			}
		}
		if isFinal {
			lists[rec.Manifest] = list
		}
		for _, d := range list {
			live[d] = true
		}
	}
	s.layerLists.Store(&lists)
	return live, nil
}

// layerLists has the results of [Store.layersOf] by manifest, so that the removal of one image does not read all others.
type layerLists map[digest.Digest][]digest.Digest

func (l *layerLists) of(manifest digest.Digest) (list []digest.Digest, ok bool) {
	if l != nil {
		list, ok = (*l)[manifest]
	}
	return list, ok
}

// layersOf returns the digests of an image's layers, packed and unpacked. isFinal is false if the image is damaged, or
// lacks a blob of its own: it then depends on the blob from which its layer was unpacked, and that may change.
func (s *Store) layersOf(rec catalog.Record) (list []digest.Digest, isFinal bool, _ error) {
	img, err := s.Read(rec)
	if err != nil && len(s.config.InUse(rec.ID())) > 0 {
		s.log.Warn("an image in use is damaged; no image data will be removed until it is pulled again", "image", rec.ID(), "err", err)
		return nil, false, fmt.Errorf("image %s is in use and damaged, and no image data is removed until it is pulled again: %w", rec.ID(), err)
	}
	if _, isUnreadable := errors.AsType[*fs.PathError](err); isUnreadable {
		s.log.Warn("cannot read an image; no image data will be removed until it can be read or is removed", "image", rec.ID(), "err", err)
		return nil, false, fmt.Errorf("image %s cannot be read, and no image data is removed until it can be read or is removed: %w", rec.ID(), err)
	}
	if err != nil {
		return nil, false, nil //nolint:nilerr // a damaged image without containers keeps no layers
	}
	isFinal = true
	for _, l := range img.Content.Layers {
		list = append(list, l.Digest)
		isFinal = isFinal && s.blobs.Has(l.Digest)
	}
	diffIDs := img.Spec.RootFS.DiffIDs
	list = append(list, layers.DirLayerID(diffIDs))
	for _, d := range diffIDs {
		list = append(list, d)
		if info, err := s.layers.Info(d); err == nil && info.Blob != "" {
			list = append(list, info.Blob)
		}
	}
	return list, isFinal, nil
}
