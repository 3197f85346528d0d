package images

import (
	"context"
	"net/http/httptrace"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	apiregistry "github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/store/errkind"
)

// Login checks credentials with their registry.
func (s *Store) Login(ctx context.Context, auth apiregistry.AuthConfig) (apiregistry.AuthResponse, error) {
	return s.registry.Load().Login(ctx, auth)
}

// Search searches Docker Hub, or the registry that the term begins with.
func (s *Store) Search(ctx context.Context, term string, limit int, auth *apiregistry.AuthConfig) ([]apiregistry.SearchResult, error) {
	return s.registry.Load().Search(ctx, term, limit, auth)
}

// Tags returns the tags that a repository has in its registry.
func (s *Store) Tags(ctx context.Context, name string, auth *apiregistry.AuthConfig) ([]string, error) {
	named, err := parse(name)
	if err != nil {
		return nil, err
	}
	if s.isHello(named) {
		return []string{tagOf(named)}, nil
	}
	repo, err := s.registry.Load().Pull(named, auth)
	if err != nil {
		return nil, err
	}
	return repo.Tags(ctx)
}

// remote asks the registry. Clients wait for this before they create a service, and can do
// without: so the registry has half of registryTimeout for its first byte, and all of it for
// the rest.
func (s *Store) remote(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	late := errkind.Errorf(errdefs.ErrUnavailable, "registry %s does not answer", reference.Domain(named))
	ctx, cancel := context.WithTimeoutCause(ctx, registryTimeout, late)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silent := time.AfterFunc(registryTimeout/2, func() { giveUp(late) })
	defer silent.Stop()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() { silent.Stop() }})
	d, err := s.ask(ctx, named, auth)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return d, err
}

// ask reads a name's manifest and its platforms from the registry.
func (s *Store) ask(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	repo, err := s.registry.Load().Pull(named, auth)
	if err != nil {
		return apiregistry.DistributionInspect{}, err
	}
	body, desc, err := repo.Manifest(ctx, label(named))
	if err != nil {
		return apiregistry.DistributionInspect{}, err
	}
	if t := mediaTypeOf(body); t != "" {
		desc.MediaType = t
	}
	d := apiregistry.DistributionInspect{Descriptor: desc}
	valid := false // the manifest is, if its config is asked for
	d.Platforms, err = platformsOf(desc.MediaType, body, func(config ocispec.Descriptor) ([]byte, error) {
		valid = true
		if stored := s.stored(config.Digest); stored != nil {
			return stored, nil
		}
		return repo.Bytes(ctx, config)
	})
	if err != nil && valid && ctx.Err() == nil {
		// As in Docker, the digest is enough. An error would make a service get an older image.
		d.Platforms, err = []ocispec.Platform{}, nil
	}
	return d, err
}

// local answers for an image of this store.
func (s *Store) local(rec record) (apiregistry.DistributionInspect, error) {
	d := apiregistry.DistributionInspect{Descriptor: rec.Target}
	body, err := s.blobs.Bytes(rec.Target.Digest, maxDocument)
	if err != nil {
		return d, err
	}
	d.Platforms, err = platformsOf(rec.Target.MediaType, body, func(config ocispec.Descriptor) ([]byte, error) {
		return s.blobs.Bytes(config.Digest, maxDocument)
	})
	return d, err
}

// platformsOf returns the platforms of a manifest or index.
func platformsOf(mediaType string, body []byte, read func(ocispec.Descriptor) ([]byte, error)) ([]ocispec.Platform, error) {
	found := []ocispec.Platform{}
	if isIndex(mediaType) {
		index, err := decodeIndex(body)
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
	m, err := decodeManifest(body)
	if err != nil {
		return nil, err
	}
	config, err := read(m.Config)
	if err != nil {
		return nil, err
	}
	c, err := decodeConfig(config, len(m.Layers))
	if err != nil {
		return nil, err
	}
	if c.OS != "" && c.Architecture != "" {
		found = append(found, c.Platform)
	}
	return found, nil
}
