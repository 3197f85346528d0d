package transfer

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	apiregistry "github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/store/errkind"
)

// Login checks credentials with their registry.
func (s *Service) Login(ctx context.Context, auth apiregistry.AuthConfig) (apiregistry.AuthResponse, error) {
	return s.registry.Load().Login(ctx, auth)
}

// Search searches Docker Hub, or the registry that the term begins with.
func (s *Service) Search(ctx context.Context, term string, limit int, auth *apiregistry.AuthConfig) ([]apiregistry.SearchResult, error) {
	return s.registry.Load().Search(ctx, term, limit, auth)
}

// Tags returns the tags that a repository has in its registry.
func (s *Service) Tags(ctx context.Context, name string, auth *apiregistry.AuthConfig) ([]string, error) {
	named, err := catalog.ParseName(name)
	if err != nil {
		return nil, err
	}
	if s.store.IsHello(named) {
		return []string{catalog.TagOf(named)}, nil
	}
	repo, err := s.registry.Load().Pull(named, auth)
	if err != nil {
		return nil, err
	}
	return repo.Tags(ctx)
}

// lookupTimeout limits the lookup of a tag. It outlasts a brief outage of the registry, or two queries that a name
// server leaves unanswered.
const lookupTimeout = 15 * time.Second

// remote asks the registry. Clients wait for this before they create a service, and can do
// without: so the registry has half of registryTimeout for its first byte.
func (s *Service) remote(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	return s.askUnlessSilent(ctx, named, auth, registryTimeout/2)
}

// askUnlessSilent is [Service.ask], but gives up on a registry that has not begun to respond after silence. The time
// that the name server takes does not count.
func (s *Service) askUnlessSilent(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, silence time.Duration) (apiregistry.DistributionInspect, error) {
	late := errkind.Errorf(errdefs.ErrUnavailable, "registry %s does not respond", reference.Domain(named))
	ctx, cancel := context.WithTimeoutCause(ctx, lookupTimeout, late)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	var hasResponded atomic.Bool
	silent := time.AfterFunc(silence, func() {
		if !hasResponded.Load() {
			giveUp(late)
		}
	})
	defer silent.Stop()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart:             func(httptrace.DNSStartInfo) { silent.Stop() },
		DNSDone:              func(httptrace.DNSDoneInfo) { silent.Reset(silence) },
		GotFirstResponseByte: func() { hasResponded.Store(true) },
	})
	d, err := s.ask(ctx, named, auth)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return d, err
}

// ask reads a name's manifest and its platforms from the registry.
func (s *Service) ask(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	repo, err := s.registry.Load().Pull(named, auth)
	if err != nil {
		return apiregistry.DistributionInspect{}, err
	}
	body, desc, err := repo.Manifest(ctx, catalog.LabelOf(named))
	if err != nil {
		return apiregistry.DistributionInspect{}, err
	}
	if t := catalog.MediaTypeOf(body); t != "" {
		desc.MediaType = t
	}
	d := apiregistry.DistributionInspect{Descriptor: desc}
	valid := false // the manifest is, if its config is asked for
	d.Platforms, err = catalog.PlatformsOf(desc.MediaType, body, func(config ocispec.Descriptor) ([]byte, error) {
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
