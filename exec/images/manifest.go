package images

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/events"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/exec/imagetag"
	"skep/store/errkind"
)

// Limits for manifests, indexes and configs.
const (
	maxDocument = 4 << 20
	maxLayers   = 500 // of an overlay mount
)

// Docker's media types, which are older than those of OCI.
const (
	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
	dockerIndex    = "application/vnd.docker.distribution.manifest.list.v2+json"
	dockerConfig   = "application/vnd.docker.container.image.v1+json"
)

// open reads and checks an image's manifest and config.
func (s *Store) open(rec record) (loadedImage, error) {
	p := loadedImage{record: rec}
	b, err := s.blobs.Bytes(rec.Manifest, maxDocument)
	if err != nil {
		return p, fmt.Errorf("read manifest: %w", err)
	}
	if p.manifest, err = decodeManifest(b); err != nil {
		return p, err
	}
	if b, err = s.blobs.Bytes(p.manifest.Config.Digest, maxDocument); err != nil {
		return p, fmt.Errorf("read config: %w", err)
	}
	p.size = int64(len(b))
	p.config, err = decodeConfig(b, len(p.manifest.Layers))
	return p, err
}

// decodeManifest reads an image manifest of Docker or OCI and checks it.
func decodeManifest(b []byte) (ocispec.Manifest, error) {
	var m ocispec.Manifest
	if len(b) > maxDocument {
		return m, badImage("manifest is larger than %d bytes", maxDocument)
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return m, badImage("manifest: %v", err)
	}
	if m.SchemaVersion == 1 {
		return m, badImage("manifest: schema version 1 is not supported: convert the image, for example with skopeo copy --format v2s2")
	}
	if isIndex(m.MediaType) || m.MediaType != "" && m.Config.Digest == "" {
		return m, badImage("manifest: media type %q is not an image's", m.MediaType)
	}
	if len(m.Layers) > maxLayers {
		return m, badImage("manifest: %d layers, no more than %d are possible", len(m.Layers), maxLayers)
	}
	for _, d := range append([]ocispec.Descriptor{m.Config}, m.Layers...) {
		if err := checkDescriptor(d); err != nil {
			return m, badImage("manifest: %v", err)
		}
	}
	return m, nil
}

// decodeIndex reads an index or manifest list and checks it. It leaves out entries that are
// invalid or whose digests are not SHA-256, if there are others.
func decodeIndex(b []byte) (ocispec.Index, error) {
	var x ocispec.Index
	if len(b) > maxDocument {
		return x, badImage("index is larger than %d bytes", maxDocument)
	}
	if err := json.Unmarshal(b, &x); err != nil {
		return x, badImage("index: %v", err)
	}
	unusable := func(d ocispec.Descriptor) bool { return checkDescriptor(d) != nil }
	if known := slices.DeleteFunc(slices.Clone(x.Manifests), unusable); len(known) > 0 {
		x.Manifests = known
	}
	for _, d := range x.Manifests {
		if err := checkDescriptor(d); err != nil {
			return x, badImage("index: %v", err)
		}
	}
	return x, nil
}

// decodeConfig reads an image's config, which must name as many layers as its manifest.
func decodeConfig(b []byte, layers int) (dockerspec.DockerOCIImage, error) {
	var c dockerspec.DockerOCIImage
	if len(b) > maxDocument {
		return c, badImage("config is larger than %d bytes", maxDocument)
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return c, badImage("config: %v", err)
	}
	if len(c.RootFS.DiffIDs) != layers {
		return c, badImage("config names %d layers, manifest %d", len(c.RootFS.DiffIDs), layers)
	}
	for _, d := range c.RootFS.DiffIDs {
		if err := content.Check(d); err != nil {
			return c, badImage("config: %v", err)
		}
	}
	return c, nil
}

func checkDescriptor(d ocispec.Descriptor) error {
	if d.Size < 0 {
		return fmt.Errorf("size %d", d.Size)
	}
	return content.Check(d.Digest)
}

// isIndex reports whether a media type is that of an index.
func isIndex(mediaType string) bool {
	return mediaType == ocispec.MediaTypeImageIndex || mediaType == dockerIndex
}

// isArtifact reports whether a manifest describes something other than an image, such as an
// attestation or a chart.
func isArtifact(m ocispec.Manifest) bool {
	config := m.Config.MediaType
	return strings.HasPrefix(config, "application/vnd.") && config != ocispec.MediaTypeImageConfig && config != dockerConfig ||
		slices.ContainsFunc(m.Layers, func(l ocispec.Descriptor) bool { return l.MediaType == "application/vnd.in-toto+json" })
}

// mediaTypeOf returns the media type in a document if that is a known one, or else a guess by its fields.
func mediaTypeOf(b []byte) string {
	var probe struct {
		MediaType string            `json:"mediaType"`
		Manifests []json.RawMessage `json:"manifests"`
		Layers    []json.RawMessage `json:"layers"`
	}
	if err := json.Unmarshal(b, &probe); err != nil {
		return ""
	}
	switch {
	case isIndex(probe.MediaType), probe.MediaType == ocispec.MediaTypeImageManifest, probe.MediaType == dockerManifest:
	case probe.Manifests != nil:
		return ocispec.MediaTypeImageIndex
	case probe.MediaType == "", probe.Layers != nil:
		return ocispec.MediaTypeImageManifest
	}
	return probe.MediaType
}

func badImage(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid image: "+format, args...)
}

// unpackMissing unpacks missing layers again from their blobs.
func (s *Store) unpackMissing(ctx context.Context, img loadedImage) error {
	for i, diffID := range img.config.RootFS.DiffIDs {
		if s.layers.Has(diffID) {
			continue
		}
		desc := img.manifest.Layers[i]
		if !s.blobs.Has(desc.Digest) {
			return errkind.Errorf(errdefs.ErrNotFound, "layer %s of image %s is missing, pull it again", diffID, img.Config)
		}
		if err := s.unpackBlob(ctx, diffID, desc, nil); err != nil {
			return err
		}
	}
	return nil
}

// commit adds an image that was made on this node.
func (s *Store) commit(rec record, keys ...string) error {
	rec.From = madeHere
	return s.commitAs(rec, madeNow(), keys...)
}

// commitAs adds an image to the state under the given keys. If the target had an image of
// another platform, that stays as an image of its own: containers may use it.
func (s *Store) commitAs(rec record, claim imagetag.Claim, keys ...string) error {
	return s.change(func(st *state) error {
		if old, ok := st.Images[rec.Target.Digest]; ok && old.Config != rec.Config && old.Manifest != rec.Manifest {
			size, err := s.blobs.Size(old.Manifest)
			if err != nil {
				return err
			}
			old.Target = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: old.Manifest, Size: size}
			old.Via = nil
			st.Images[old.Manifest] = old
		}
		st.add(rec, claim, keys...)
		return nil
	})
}

// publishName sends an event of an image under the name that the user gave.
func (s *Store) publishName(action events.Action, name string, rec record) {
	repo, _, _ := strings.Cut(name, "@")
	if i := strings.LastIndex(repo, ":"); i > strings.LastIndex(repo, "/") {
		repo = repo[:i]
	}
	s.publish(action, name, repo, s.labels(rec))
}

func (s *Store) labels(rec record) map[string]string {
	img, err := s.open(rec)
	if err != nil {
		return nil
	}
	return img.config.Config.Labels
}

// id is an image's ID as the API writes it.
func (rec record) id() string { return rec.Config.String() }
