package catalog

import (
	"runtime"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/store/errkind"
)

// ParsePlatform parses a platform of the CLI. An empty one is this node's.
func ParsePlatform(platform string) (ocispec.Platform, error) {
	if platform == "" {
		return platforms.Normalize(ocispec.Platform{OS: "linux", Architecture: runtime.GOARCH}), nil
	}
	p, err := platforms.Parse(platform)
	if err != nil {
		return p, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return platforms.Normalize(p), nil
}

// MatcherOf returns the platforms that can stand for one. An image that is not made for plain
// amd64 is taken for the lowest level of that architecture that it has.
func MatcherOf(want ocispec.Platform) platforms.MatchComparer {
	if want.Architecture != "amd64" || want.Variant != "" {
		return platforms.Only(want)
	}
	var order []ocispec.Platform
	for _, level := range []string{"", "v2", "v3", "v4"} {
		order = append(order, ocispec.Platform{OS: want.OS, Architecture: "amd64", Variant: level})
	}
	return platforms.Ordered(append(order, ocispec.Platform{OS: want.OS, Architecture: "386"})...)
}

// PlatformsOf returns the platforms of a manifest or index.
func PlatformsOf(mediaType string, body []byte, read func(ocispec.Descriptor) ([]byte, error)) ([]ocispec.Platform, error) {
	found := []ocispec.Platform{}
	if IsIndex(mediaType) {
		index, err := DecodeIndex(body)
		if err != nil {
			return nil, err
		}
		for _, m := range index.Manifests {
			if m.Platform != nil && m.Platform.OS != "unknown" {
				found = append(found, *m.Platform)
			}
		}
		return found, nil
	}
	m, err := DecodeManifest(body)
	if err != nil {
		return nil, err
	}
	config, err := read(m.Config)
	if err != nil {
		return nil, err
	}
	c, err := DecodeConfig(config, len(m.Layers))
	if err != nil {
		return nil, err
	}
	if c.OS != "" && c.Architecture != "" {
		found = append(found, c.Platform)
	}
	return found, nil
}
