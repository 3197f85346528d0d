package transfer

import (
	"context"
	"maps"
	"slices"

	"github.com/distribution/reference"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	apiregistry "github.com/moby/moby/api/types/registry"

	"skep/exec/images/catalog"
)

// DeclaredVolumes returns the paths that an image declares with VOLUME.
func (s *Service) DeclaredVolumes(ctx context.Context, ref string, auth *apiregistry.AuthConfig) ([]string, error) {
	image, err := s.readConfig(ctx, ref, auth)
	return slices.Sorted(maps.Keys(image.Config.Volumes)), err
}

// ExposedPorts returns the ports that an image declares with EXPOSE, such as 5432/tcp.
func (s *Service) ExposedPorts(ctx context.Context, ref string, auth *apiregistry.AuthConfig) ([]string, error) {
	image, err := s.readConfig(ctx, ref, auth)
	return slices.Sorted(maps.Keys(image.Config.ExposedPorts)), err
}

// readConfig reads only an image's manifest and config, and no layers. It prefers this node's store, then another
// node's, and then the registry.
func (s *Service) readConfig(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (dockerspec.DockerOCIImage, error) {
	named, err := catalog.ParseName(ref)
	if err != nil || s.store.IsHello(named) {
		return dockerspec.DockerOCIImage{}, err
	}
	rec, _, here := s.store.Catalog().Named(named)
	var best holder
	held := false // it stays false if no node has the image
	if isSettled := here && catalog.DigestOf(named) != ""; !isSettled {
		best, held = s.bestHolder(ctx, named)
	}
	// The name may mean a newer image on another node. Otherwise this node's image answers the question.
	if here && (best.here || !held || best.Descriptor.Digest == rec.Target.Digest) {
		img, err := s.store.Read(rec)
		return img.Spec, err
	}
	var peers []origin
	if held {
		peers = append(peers, newPeers(s.config.Source, best.Descriptor.Digest))
	}
	return s.fetchConfig(ctx, named, auth, peers)
}

// fetchConfig reads an image's config without its layers. It tries first before the origins of a pull.
func (s *Service) fetchConfig(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, first []origin) (config dockerspec.DockerOCIImage, err error) {
	p := puller{s: s, report: newReporter(nil), lease: s.blobs.Lease(), named: named}
	defer p.lease.Release()
	if p.want, err = catalog.ParsePlatform(""); err != nil {
		return config, err
	}
	if err = p.findOrigins(ctx, auth); err != nil {
		return config, err
	}
	p.origins = slices.Concat(first, p.origins)
	_, m, err := p.describe(ctx)
	if err != nil {
		return config, err
	}
	return p.config(ctx, m)
}
