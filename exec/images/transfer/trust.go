package transfer

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
	"skep/exec/trust"
	"skep/store/errkind"
)

// Admit returns an error unless the trust policy lets a container run the image with this
// ID. ref is what the container calls the image. It only selects the rule, so a tag that
// moves meanwhile changes nothing.
func (s *Service) Admit(ctx context.Context, ref, id string) error {
	if len(s.policy()) == 0 {
		return nil
	}
	return refusal(ref, s.decide(ctx, ref, digest.Digest(id), nil))
}

// PullForUse is Pull under the trust policy. It refuses a name that is denied, and fetches
// the evidence for the image with the same credentials. [Service.Admit] decides later.
func (s *Service) PullForUse(ctx context.Context, ref, platform string, auth *apiregistry.AuthConfig, progress func(jsonstream.Message)) error {
	if named, err := catalog.ParseName(ref); err == nil && s.policy().Rule(named.Name()).Deny {
		return refusal(reference.FamiliarString(named), s.policy().Check(trust.Image{Repository: named.Name()}))
	}
	if err := s.Pull(ctx, ref, platform, auth, progress); err != nil {
		return err
	}
	if rec, _, err := s.store.Catalog().Find(ref); err == nil {
		s.decide(ctx, ref, rec.Config, auth)
	}
	return nil
}

// LacksEvidence reports whether the store has an image that the policy refuses with the
// evidence that is here.
func (s *Service) LacksEvidence(ref string) bool {
	st := s.store.Catalog()
	rec, _, err := st.Find(ref)
	if err != nil {
		return false
	}
	img := st.TrustImage(rec.Config)
	img.Repository = st.RepositoriesOf(ref, rec.Config)[0]
	return !s.policy().Check(img).Trusted
}

// CheckTrust returns the decision about an image. One that this node does not have is looked
// up, and not pulled.
func (s *Service) CheckTrust(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (trust.Decision, error) {
	rec, err := s.store.FindOrMake(ctx, ref)
	if err == nil {
		return s.decide(ctx, ref, rec.Config, auth), nil
	}
	named, parseErr := catalog.ParseName(ref)
	if _, isID := catalog.AsID(ref); isID || parseErr != nil {
		return trust.Decision{}, err
	}
	img := trust.Image{Repository: named.Name()}
	var manifests []digest.Digest
	if rule := s.policy().Rule(img.Repository); !rule.Allow && !rule.Deny {
		if rec, err = s.peek(ctx, named, auth); err != nil {
			return trust.Decision{}, err
		}
		manifests = slices.Compact([]digest.Digest{rec.Target.Digest, rec.Manifest})
		img.Digests = append(slices.Clone(manifests), rec.Config)
	}
	return s.searchEvidence(ctx, &img, manifests, auth), nil
}

// peek returns the record that a task's pull would store, without fetching config and layers.
func (s *Service) peek(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (catalog.Record, error) {
	found, err := s.Distribution(ctx, named.String(), auth)
	if err != nil {
		return catalog.Record{}, err
	}
	p := puller{s: s, report: newReporter(nil), lease: s.blobs.Lease()}
	defer p.lease.Release()
	p.want, _ = catalog.ParsePlatform("") // this node's is valid
	if p.named, err = reference.WithDigest(named, found.Descriptor.Digest); err != nil {
		return catalog.Record{}, err
	}
	if err = p.findOrigins(ctx, auth); err != nil {
		return catalog.Record{}, err
	}
	return p.peek(ctx)
}

func (p *puller) peek(ctx context.Context) (catalog.Record, error) {
	body, target, err := p.manifest(ctx)
	if err == nil && catalog.IsIndex(catalog.MediaTypeOf(body)) {
		_, body, err = p.choose(ctx, body)
	}
	if err != nil {
		return catalog.Record{}, err
	}
	m, err := catalog.DecodeManifest(body)
	return catalog.Record{Target: target, Manifest: digest.FromBytes(body), Config: m.Config.Digest}, err
}

func refusal(ref string, d trust.Decision) error {
	if d.Trusted {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "untrusted image %s: %s: %s", ref, d.Rule, d.Reason)
}

// decide checks an image of the store, and keeps the evidence that it finds.
func (s *Service) decide(ctx context.Context, ref string, id digest.Digest, auth *apiregistry.AuthConfig) (d trust.Decision) {
	st := s.store.Catalog()
	img := st.TrustImage(id)
	for _, img.Repository = range st.RepositoriesOf(ref, id) {
		if d = s.searchEvidence(ctx, &img, st.ManifestsOf(id), auth); d.Trusted {
			break
		}
	}
	if err := s.keepEvidence(id, img.Evidence); err != nil {
		s.log.WarnContext(ctx, "could not save image signatures", "image", ref, "err", err)
	}
	return d
}

// keepEvidence adds to the evidence of an image, and forgets that of removed images.
func (s *Service) keepEvidence(id digest.Digest, more trust.Evidence) error {
	before := s.store.Catalog().TrustImage(id)
	if reflect.DeepEqual(before.Evidence, s.policy().Merge(before, more)) {
		return nil
	}
	return s.store.Change(func(st *catalog.Catalog) error {
		all := map[digest.Digest]trust.Evidence{}
		maps.Copy(all, st.Evidence)
		all[id] = s.policy().Merge(st.TrustImage(id), more)
		maps.DeleteFunc(all, func(other digest.Digest, _ trust.Evidence) bool { return len(st.Targets(other)) == 0 })
		st.Evidence = all
		return nil
	})
}
