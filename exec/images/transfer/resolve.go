package transfer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
	"skep/exec/imagetag"
)

// compareTimeout is how long a registry may be silent about a tag that was made in the swarm.
const compareTimeout = 2 * time.Second

// Distribution is [Service.Resolve] without its warning.
func (s *Service) Distribution(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (apiregistry.DistributionInspect, error) {
	r, err := s.Resolve(ctx, ref, auth)
	return r.DistributionInspect, err
}

// Resolve returns the image that a name means for a service; docs/image-tags.md has the rules.
// skep/hello is made if it does not exist.
func (s *Service) Resolve(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (imagetag.Resolution, error) {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return imagetag.Resolution{}, err
	}
	if catalog.DigestOf(named) != "" || s.store.IsHello(named) {
		d, pulled, err := s.resolveFixed(ctx, named, auth)
		return imagetag.Resolution{DistributionInspect: d, Source: imagetag.Fixed, Pulled: pulled}, err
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

// resolveFixed takes the first answer of this store, other nodes and the registry. pulled is [imagetag.Resolution.Pulled].
func (s *Service) resolveFixed(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (d apiregistry.DistributionInspect, pulled bool, err error) {
	rec, _, ok := s.store.Catalog().Named(named)
	if id := catalog.DigestOf(named); !ok && id != "" { // a build tells its client only the image's ID
		rec, ok = s.store.Catalog().Image(id)
	}
	if !ok && s.store.IsHello(named) {
		if rec, err = s.store.MakeHello(ctx, named); err != nil && !errors.Is(err, errdefs.ErrNotFound) {
			return d, false, err
		}
		ok = err == nil
	}
	if ok {
		d, err = s.store.Describe(rec)
		return d, rec.From == catalog.FromRegistry, err
	}
	if other, found := s.otherHolder(ctx, named); found {
		d, err = s.describe(other)
		return d, other.Descriptor.Annotations[imagetag.InRegistry] != "", err
	}
	d, err = s.remote(ctx, named, auth)
	return d, false, err
}

// resolveHeld decides between the registry and the image that a node has under a tag.
func (s *Service) resolveHeld(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, h holder, held apiregistry.DistributionInspect) imagetag.Resolution {
	r := imagetag.Resolution{DistributionInspect: held, Source: imagetag.Made, At: h.claim.At, ByDeploy: h.claim.Deploy}
	if h.Vouched && !h.claim.Registry && !h.claim.At.IsZero() {
		return s.resolveMade(ctx, named, auth, r)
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
	r.Cause = err.Error()
	if errdefs.IsNotFound(err) {
		r.Refusal = err
	}
	return r
}

func staleWarning(named reference.Named, err error) string {
	return fmt.Sprintf("image %s could not be looked up in its registry, which may have a newer one: %v", reference.FamiliarString(named), err)
}

// resolveMade decides between an image that was built, loaded or tagged on a manager and the one that the tag's registry
// has. The registry's wins if it was built later: one build must not hide all that CI pushes afterwards.
func (s *Service) resolveMade(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig, made imagetag.Resolution) imagetag.Resolution {
	if !isOwnName(named, auth) && !s.registry.Load().Configured(reference.Domain(named)) {
		return made
	}
	remote, err := s.askUnlessSilent(ctx, named, auth, compareTimeout)
	if err != nil || remote.Descriptor.Digest == made.Descriptor.Digest {
		return uncheckedIf(made, err)
	}
	built, err := s.builtAt(ctx, named, remote.Descriptor.Digest, auth)
	// A date in the future would win over every new build.
	if isOwnName(named, auth) && built.After(made.At) && built.Before(time.Now()) {
		return imagetag.Resolution{DistributionInspect: remote}
	}
	made = uncheckedIf(made, err)
	made.Warning = fmt.Sprintf("image %[1]s refers to the image that was built, loaded or tagged in the swarm, but its registry has a different image with that tag: "+
		"push the swarm's image, or run 'docker pull %[1]s' to use the registry's", reference.FamiliarString(named))
	return made
}

// uncheckedIf notes the error, if there is one, that has prevented the comparison with the registry's image.
func uncheckedIf(made imagetag.Resolution, err error) imagetag.Resolution {
	if err != nil {
		made.Unchecked, made.Cause = true, err.Error()
	}
	return made
}

// isOwnName reports whether the user has chosen the registry of a name. A local name such as app or team/app also
// means a repository on Docker Hub, which may belong to a stranger.
func isOwnName(named reference.Named, auth *apiregistry.AuthConfig) bool {
	isOwnAccount := auth != nil && strings.HasPrefix(reference.Path(named), auth.Username+"/")
	return reference.Domain(named) != "docker.io" || isOwnAccount
}

// builtAt returns the date in the config of an image of a repository, or the zero time.
func (s *Service) builtAt(ctx context.Context, named reference.Named, d digest.Digest, auth *apiregistry.AuthConfig) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout/2)
	defer cancel()
	pinned, err := reference.WithDigest(named, d)
	if err != nil {
		return time.Time{}, err
	}
	config, err := s.fetchConfig(ctx, pinned, auth, nil)
	if err != nil || config.Created == nil {
		return time.Time{}, err
	}
	return *config.Created, nil
}

// describe returns a holder's image as clients get it.
func (s *Service) describe(h holder) (apiregistry.DistributionInspect, error) {
	if h.here {
		return s.store.Describe(catalog.Record{Target: h.Descriptor})
	}
	h.Descriptor.Annotations = nil
	return apiregistry.DistributionInspect{Descriptor: h.Descriptor, Platforms: h.Platforms}, nil
}
