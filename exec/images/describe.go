package images

import (
	"fmt"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	apiregistry "github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
)

// Image is an image with its manifest and config, which have been checked.
type Image struct {
	catalog.Record
	Content ocispec.Manifest          // its manifest
	Spec    dockerspec.DockerOCIImage // its config
}

// Read reads and checks an image's manifest and config.
func (s *Store) Read(rec catalog.Record) (Image, error) {
	p := Image{Record: rec}
	b, err := s.blobs.Bytes(rec.Manifest, catalog.MaxDocument)
	if err != nil {
		return p, fmt.Errorf("read manifest: %w", err)
	}
	if p.Content, err = catalog.DecodeManifest(b); err != nil {
		return p, err
	}
	if b, err = s.blobs.Bytes(p.Content.Config.Digest, catalog.MaxDocument); err != nil {
		return p, fmt.Errorf("read config: %w", err)
	}
	p.Spec, err = catalog.DecodeConfig(b, len(p.Content.Layers))
	return p, err
}

// Describe returns the target and the platforms of an image.
func (s *Store) Describe(rec catalog.Record) (apiregistry.DistributionInspect, error) {
	d := apiregistry.DistributionInspect{Descriptor: rec.Target}
	body, err := s.blobs.Bytes(rec.Target.Digest, catalog.MaxDocument)
	if err != nil {
		return d, err
	}
	d.Platforms, err = catalog.PlatformsOf(rec.Target.MediaType, body, func(config ocispec.Descriptor) ([]byte, error) {
		return s.blobs.Bytes(config.Digest, catalog.MaxDocument)
	})
	return d, err
}

// Labels returns the labels of an image, or nil if it cannot be read.
func (s *Store) Labels(rec catalog.Record) map[string]string {
	img, err := s.Read(rec)
	if err != nil {
		return nil
	}
	return img.Spec.Config.Labels
}

// Complete reports whether the store has an image with all its layers.
func (s *Store) Complete(ref string) bool {
	rec, _, err := s.state.Load().Find(ref)
	return err == nil && s.IsUnpacked(rec)
}

// IsUnpacked reports whether all layers of an image are unpacked.
func (s *Store) IsUnpacked(rec catalog.Record) bool {
	img, err := s.Read(rec)
	if err != nil {
		return false
	}
	for _, d := range img.Spec.RootFS.DiffIDs {
		if !s.layers.Has(d) {
			return false
		}
	}
	return true
}
