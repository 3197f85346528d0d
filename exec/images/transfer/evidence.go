package transfer

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/exec/registry"
	"skep/exec/trust"
)

// maxReferrers is how many manifests that refer to an image are read.
const maxReferrers = 256

// searchEvidence decides about an image. While the evidence is not enough, it adds to img what
// other nodes and the registry have about the given manifests.
func (s *Service) searchEvidence(ctx context.Context, img *trust.Image, manifests []digest.Digest, auth *apiregistry.AuthConfig) trust.Decision {
	policy := s.policy()
	d, rule := policy.Check(*img), policy.Rule(img.Repository)
	enough := func(more trust.Evidence) bool {
		img.Evidence = policy.Merge(*img, more)
		d = policy.Check(*img)
		return d.Trusted
	}
	if d.Trusted || len(rule.Keys) == 0 && !rule.FromRegistry {
		return d
	}
	for _, m := range manifests {
		if len(rule.Keys) > 0 && !d.Trusted {
			s.searchNodes(ctx, m, enough)
		}
	}
	if d.Trusted || img.Repository == "" {
		return d
	}
	if err := s.searchRegistry(ctx, img.Repository, manifests, auth, enough); err != nil {
		d.Reason += " (registry: " + err.Error() + ")"
	}
	return d
}

// searchRegistry passes evidence from a repository to enough, until that returns true.
func (s *Service) searchRegistry(ctx context.Context, name string, manifests []digest.Digest, auth *apiregistry.AuthConfig, enough func(trust.Evidence) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 3*registryTimeout)
	defer cancel()
	named, err := catalog.ParseName(name)
	if err != nil {
		return err
	}
	repo, err := s.registry.Load().Pull(named, auth)
	if err != nil {
		return err
	}
	for _, m := range manifests {
		// This also tells a missing signature from missing access to the repository.
		if _, _, err = (timeLimited{repo, registryTimeout}).Manifest(ctx, m.String()); err != nil {
			continue
		}
		if enough(trust.Evidence{Repositories: []string{name}}) {
			return nil
		}
		var done bool
		if done, err = searchSignatures(ctx, repo, m, enough); done {
			return nil
		}
	}
	return err
}

// searchSignatures reads the signatures of a manifest in both of cosign's formats.
func searchSignatures(ctx context.Context, repo *registry.Repository, d digest.Digest, enough func(trust.Evidence) bool) (done bool, failed error) {
	note := func(err error) {
		if err != nil && !errdefs.IsNotFound(err) {
			failed = err
		}
	}
	try := func(ref string) bool {
		found, err := readSignatures(ctx, repo, ref)
		note(err)
		return enough(trust.Evidence{Signatures: found})
	}
	if try(trust.Tag(d)) {
		return true, nil
	}
	referrers, err := repo.Referrers(ctx, d, maxReferrers)
	note(err)
	// The artifact types in the index are not used: cosign writes wrong ones under the tag.
	done = slices.ContainsFunc(referrers, func(m ocispec.Descriptor) bool { return try(m.Digest.String()) })
	return done, failed
}

func readSignatures(ctx context.Context, repo *registry.Repository, ref string) ([]trust.Signature, error) {
	body, _, err := repo.Manifest(ctx, ref)
	if err != nil {
		return nil, err
	}
	m, err := catalog.DecodeManifest(body)
	if err != nil {
		return nil, err
	}
	return trust.Signatures(m, func(l ocispec.Descriptor) ([]byte, error) { return repo.Bytes(ctx, l) })
}
