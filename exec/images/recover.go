package images

import (
	"fmt"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/store/durable"
)

// readNames reads the images' names. If the file is damaged or missing, the images are found
// by their manifests and have no names until they are pulled, loaded or tagged again.
// Containers can still use them. A damaged file is renamed.
func (s *Store) readNames() error {
	path := s.statePath()
	st, err := catalog.Read(path)
	if err == nil && st != nil {
		s.state.Store(st.Freeze())
		return nil
	}
	if err != nil {
		if _, asideErr := durable.SetAside(path); asideErr != nil {
			return fmt.Errorf("%w; cannot rename the damaged file: %w", err, asideErr)
		}
	}
	s.state.Store(s.rebuildState().Freeze())
	if found := len(s.state.Load().Images); err != nil || found > 0 {
		s.log.Error("the file with the image names is damaged or missing; pull, load or tag the images again", "file", path, "err", err, "images", found)
	}
	return nil
}

// rebuildState finds images among the blobs.
func (s *Store) rebuildState() *catalog.Catalog {
	st := new(catalog.Catalog).Clone()
	for d, size := range s.blobs.All() {
		if size > catalog.MaxDocument {
			continue
		}
		img, err := s.Read(catalog.Record{Manifest: d, Tagged: time.Now()})
		if err != nil {
			continue // it is no manifest, or the image is incomplete
		}
		img.Target = ocispec.Descriptor{MediaType: img.Content.MediaType, Digest: d, Size: size}
		if img.Target.MediaType == "" {
			img.Target.MediaType = ocispec.MediaTypeImageManifest
		}
		img.Config = img.Content.Config.Digest
		st.Images[d] = img.Record
	}
	return st
}
