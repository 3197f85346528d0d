package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	apiregistry "github.com/moby/moby/api/types/registry"

	"skep/exec/images/catalog"
	"skep/exec/imagetag"
)

// compareTimeout is how long a registry may take for a tag that was made in the swarm.
const compareTimeout = 2 * time.Second

// Distribution is [Service.Resolve] without its warning.
func (s *Service) Distribution(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	r, err := s.Resolve(ctx, ref, auth)
	return r.DistributionInspect, err
}

// Resolve returns the image that a name means for a service; docs/names.md has the rules.
// skep/hello is made if it does not exist.
func (s *Service) Resolve(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (imagetag.Resolution, error) {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return imagetag.Resolution{}, err
	}
	if catalog.DigestOf(named) != "" || s.store.IsHello(named) {
		d, err := s.resolveFixed(ctx, named, auth)
		return imagetag.Resolution{DistributionInspect: d, Source: imagetag.Fixed}, err
	}
	best, ok := s.bestHolder(ctx, named)
	if ok {
		var held apiregistry.DistributionInspect
		if held, err = s.describe(best); err == nil {
			return s.resolveHeld(ctx, named, auth, best, held), ctx.Err()
		}
	}
	return s.resolveRemote(ctx, named, auth, time.Time{})
}

// resolveRemote asks the registry for a tag. If that fails, it takes an answer that the registry
// gave after since.
func (s *Service) resolveRemote(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, since time.Time) (imagetag.Resolution, error) {
	d, err := s.remote(ctx, named, auth)
	if err == nil {
		s.answers.add(catalog.TagKey(named, catalog.TagOf(named)), d)
	} else if last, ok := s.lastAnswer(ctx, named, since); ok {
		return stale(imagetag.Resolution{DistributionInspect: last.image, At: last.at}, named, err), nil
	}
	return imagetag.Resolution{DistributionInspect: d}, err
}

// resolveFixed takes the first answer of this store, other nodes and the registry.
func (s *Service) resolveFixed(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	rec, _, ok := s.store.Catalog().Named(named)
	if id := catalog.DigestOf(named); !ok && id != "" { // a build tells its client only the image's ID
		rec, ok = s.store.Catalog().Image(id)
	}
	if !ok && s.store.IsHello(named) {
		var err error
		if rec, err = s.store.MakeHello(ctx, named); err != nil && !errors.Is(err, errdefs.ErrNotFound) {
			return apiregistry.DistributionInspect{}, err
		}
		ok = err == nil
	}
	if ok {
		return s.store.Describe(rec)
	}
	if other, found := s.otherHolder(ctx, named); found {
		return s.describe(other)
	}
	return s.remote(ctx, named, auth)
}

// resolveHeld decides between the registry and the image that a node has under a tag.
func (s *Service) resolveHeld(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, h holder, held apiregistry.DistributionInspect) imagetag.Resolution {
	r := imagetag.Resolution{DistributionInspect: held, Source: imagetag.Made, At: h.claim.At}
	if h.Vouched && !h.claim.Registry && !h.claim.At.IsZero() {
		r.Warning = s.compare(ctx, named, auth, held)
		return r
	}
	newer, err := s.resolveRemote(ctx, named, auth, h.claim.At)
	if err == nil {
		return newer
	}
	if h.claim.Registry {
		return stale(r, named, err)
	}
	return r
}

// stale marks r as the last that is known of a tag whose lookup has failed with err.
func stale(r imagetag.Resolution, named reference.Named, err error) imagetag.Resolution {
	r.Source, r.Warning = imagetag.Stale, staleWarning(named, err)
	if errdefs.IsNotFound(err) {
		r.Refusal = err
	}
	return r
}

func staleWarning(named reference.Named, err error) string {
	return fmt.Sprintf("image %s could not be looked up in its registry, which may have a newer one: %v", reference.FamiliarString(named), err)
}

// compare returns a warning if the registry has another image under a tag that was made in the
// swarm. Names such as app are not sent to Docker Hub, unless the node file has that.
func (s *Service) compare(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, made apiregistry.DistributionInspect) string {
	if host := reference.Domain(named); host == "docker.io" && !s.registry.Load().Configured(host) {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if d, err := s.ask(ctx, named, auth); err != nil || d.Descriptor.Digest == made.Descriptor.Digest {
		return ""
	}
	return fmt.Sprintf("image %[1]s means the one that was built, loaded or tagged in the swarm, but its registry has another: "+
		"push it, or take the registry's with docker pull %[1]s", reference.FamiliarString(named))
}

// describe returns a holder's image as clients get it.
func (s *Service) describe(h holder) (apiregistry.DistributionInspect, error) {
	if h.here {
		return s.store.Describe(catalog.Record{Target: h.Descriptor})
	}
	h.Descriptor.Annotations = nil
	return apiregistry.DistributionInspect{Descriptor: h.Descriptor, Platforms: h.Platforms}, nil
}
