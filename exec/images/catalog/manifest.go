package catalog

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/store/errkind"
)

// Limits for manifests, indexes and configs.
const (
	MaxDocument = 4 << 20
	MaxLayers   = 500 // of an overlay mount
)

// Docker's media types, which are older than those of OCI.
const (
	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
	dockerIndex    = "application/vnd.docker.distribution.manifest.list.v2+json"
	dockerConfig   = "application/vnd.docker.container.image.v1+json"
)

// DecodeManifest reads an image manifest of Docker or OCI and checks it.
func DecodeManifest(b []byte) (ocispec.Manifest, error) {
	var m ocispec.Manifest
	if len(b) > MaxDocument {
		return m, InvalidDocument("manifest is larger than %d bytes", MaxDocument)
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return m, InvalidDocument("manifest: %v", err)
	}
	if m.SchemaVersion == 1 {
		return m, InvalidDocument("manifest: schema version 1 is not supported: convert the image, for example with skopeo copy --format v2s2")
	}
	if IsIndex(m.MediaType) || m.MediaType != "" && m.Config.Digest == "" {
		return m, InvalidDocument("manifest: media type %q is not an image type", m.MediaType)
	}
	if len(m.Layers) > MaxLayers {
		return m, InvalidDocument("manifest: %d layers exceed the limit of %d", len(m.Layers), MaxLayers)
	}
	for _, d := range append([]ocispec.Descriptor{m.Config}, m.Layers...) {
		if err := checkDescriptor(d); err != nil {
			return m, InvalidDocument("manifest: %v", err)
		}
	}
	return m, nil
}

// DecodeIndex reads an index or manifest list and checks it. It leaves out entries that are
// invalid or whose digests are not SHA-256, if there are others.
func DecodeIndex(b []byte) (ocispec.Index, error) {
	var x ocispec.Index
	if len(b) > MaxDocument {
		return x, InvalidDocument("index is larger than %d bytes", MaxDocument)
	}
	if err := json.Unmarshal(b, &x); err != nil {
		return x, InvalidDocument("index: %v", err)
	}
	unusable := func(d ocispec.Descriptor) bool { return checkDescriptor(d) != nil }
	if known := slices.DeleteFunc(slices.Clone(x.Manifests), unusable); len(known) > 0 {
		x.Manifests = known
	}
	for _, d := range x.Manifests {
		if err := checkDescriptor(d); err != nil {
			return x, InvalidDocument("index: %v", err)
		}
	}
	return x, nil
}

// DecodeConfig reads an image's config, which must name as many layers as its manifest.
func DecodeConfig(b []byte, layers int) (dockerspec.DockerOCIImage, error) {
	var c dockerspec.DockerOCIImage
	if len(b) > MaxDocument {
		return c, InvalidDocument("config is larger than %d bytes", MaxDocument)
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return c, InvalidDocument("config: %v", err)
	}
	if len(c.RootFS.DiffIDs) != layers {
		return c, InvalidDocument("the image config lists %d layers, but the manifest lists %d", len(c.RootFS.DiffIDs), layers)
	}
	for _, d := range c.RootFS.DiffIDs {
		if err := content.Check(d); err != nil {
			return c, InvalidDocument("config: %v", err)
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

// IsIndex reports whether a media type is that of an index.
func IsIndex(mediaType string) bool {
	return mediaType == ocispec.MediaTypeImageIndex || mediaType == dockerIndex
}

// IsManifest reports whether a media type is that of an image manifest.
func IsManifest(mediaType string) bool {
	return mediaType == ocispec.MediaTypeImageManifest || mediaType == dockerManifest
}

// IsArtifact reports whether a manifest describes something other than an image, such as an
// attestation or a chart.
func IsArtifact(m ocispec.Manifest) bool {
	config := m.Config.MediaType
	return strings.HasPrefix(config, "application/vnd.") && config != ocispec.MediaTypeImageConfig && config != dockerConfig ||
		slices.ContainsFunc(m.Layers, func(l ocispec.Descriptor) bool { return l.MediaType == "application/vnd.in-toto+json" })
}

// MediaTypeOf returns the media type in a document if that is a known one, or else a guess by its fields.
func MediaTypeOf(b []byte) string {
	var probe struct {
		MediaType string            `json:"mediaType"`
		Manifests []json.RawMessage `json:"manifests"`
		Layers    []json.RawMessage `json:"layers"`
	}
	if err := json.Unmarshal(b, &probe); err != nil {
		return ""
	}
	switch {
	case IsIndex(probe.MediaType), probe.MediaType == ocispec.MediaTypeImageManifest, probe.MediaType == dockerManifest:
	case probe.Manifests != nil:
		return ocispec.MediaTypeImageIndex
	case probe.MediaType == "", probe.Layers != nil:
		return ocispec.MediaTypeImageManifest
	}
	return probe.MediaType
}

// InvalidDocument returns the error for an image that is not valid.
func InvalidDocument(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid image: "+format, args...)
}
