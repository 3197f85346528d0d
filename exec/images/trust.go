package images

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/exec/trust"
	"skep/store/errkind"
)

// Admit returns an error unless the trust policy lets a container run the image with this
// ID. ref is what the container calls the image. It only selects the rule, so a tag that
// moves meanwhile changes nothing.
func (s *Store) Admit(ctx context.Context, ref, id string) error {
	if len(s.policy()) == 0 {
		return nil
	}
	return refusal(ref, s.decide(ctx, ref, digest.Digest(id), nil))
}

// PullForUse is Pull under the trust policy. It refuses a name that is denied, and fetches
// the evidence for the image with the same credentials. [Store.Admit] decides later.
func (s *Store) PullForUse(ctx context.Context, ref, platform string, auth *apiregistry.AuthConfig, progress func(jsonstream.Message)) error {
	if named, err := parse(ref); err == nil && s.policy().Rule(named.Name()).Deny {
		return refusal(reference.FamiliarString(named), s.policy().Check(trust.Image{Repository: named.Name()}))
	}
	if err := s.Pull(ctx, ref, platform, auth, progress); err != nil {
		return err
	}
	if rec, _, err := s.state.Load().find(ref); err == nil {
		s.decide(ctx, ref, rec.Config, auth)
	}
	return nil
}

// LacksEvidence reports whether the store has an image that the policy refuses with the
// evidence that is here.
func (s *Store) LacksEvidence(ref string) bool {
	st := s.state.Load()
	rec, _, err := st.find(ref)
	if err != nil {
		return false
	}
	img := st.trustImage(rec.Config)
	img.Repository = st.repositoriesOf(ref, rec.Config)[0]
	return !s.policy().Check(img).Trusted
}

// CheckTrust returns the decision about an image. One that this node does not have is looked
// up, and not pulled.
func (s *Store) CheckTrust(ctx context.Context, ref string, auth *apiregistry.AuthConfig) (trust.Decision, error) {
	rec, err := s.findOrMake(ctx, ref)
	if err == nil {
		return s.decide(ctx, ref, rec.Config, auth), nil
	}
	named, invalid := parse(ref)
	if _, isID := byID(ref); isID || invalid != nil {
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
func (s *Store) peek(ctx context.Context, named reference.Named, auth *apiregistry.AuthConfig) (record, error) {
	found, err := s.Distribution(ctx, named.String(), auth)
	if err != nil {
		return record{}, err
	}
	p := puller{s: s, report: newReporter(nil), lease: s.blobs.Lease()}
	defer p.lease.Release()
	p.want, _ = parsePlatform("") // this node's is valid
	if p.named, err = reference.WithDigest(named, found.Descriptor.Digest); err != nil {
		return record{}, err
	}
	if err = p.findOrigins(ctx, auth); err != nil {
		return record{}, err
	}
	return p.peek(ctx)
}

func (p *puller) peek(ctx context.Context) (record, error) {
	body, target, err := p.manifest(ctx)
	if err == nil && isIndex(mediaTypeOf(body)) {
		_, body, err = p.choose(ctx, body)
	}
	if err != nil {
		return record{}, err
	}
	m, err := decodeManifest(body)
	return record{Target: target, Manifest: digest.FromBytes(body), Config: m.Config.Digest}, err
}

func refusal(ref string, d trust.Decision) error {
	if d.Trusted {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "untrusted image %s: %s: %s", ref, d.Rule, d.Reason)
}

// decide checks an image of the store, and keeps the evidence that it finds.
func (s *Store) decide(ctx context.Context, ref string, id digest.Digest, auth *apiregistry.AuthConfig) (d trust.Decision) {
	st := s.state.Load()
	img := st.trustImage(id)
	for _, img.Repository = range st.repositoriesOf(ref, id) {
		if d = s.searchEvidence(ctx, &img, st.manifestsOf(id), auth); d.Trusted {
			break
		}
	}
	if err := s.keepEvidence(id, img.Evidence); err != nil {
		s.log.WarnContext(ctx, "could not keep signatures", "image", ref, "err", err)
	}
	return d
}

// repositoriesOf returns the repository of ref or, if ref is the ID, those of all names of
// the image. An image without a name has the empty one.
func (st *state) repositoriesOf(ref string, id digest.Digest) []string {
	_, isID := byID(ref)
	isID = isID || strings.HasPrefix(id.Encoded(), strings.TrimPrefix(ref, "sha256:"))
	if named, err := parse(ref); err == nil && !isID {
		return []string{named.Name()}
	}
	var all []string
	for _, target := range st.targets(id) {
		for _, key := range st.names(target) {
			all = append(all, repository(key))
		}
	}
	if len(all) == 0 {
		return []string{""}
	}
	return slices.Compact(all)
}

// manifestsOf returns the digests of the indexes and manifests of an image.
func (st *state) manifestsOf(id digest.Digest) (all []digest.Digest) {
	for _, target := range st.targets(id) {
		all = append(all, target, st.Images[target].Manifest)
	}
	return slices.Compact(all)
}

func (st *state) trustImage(id digest.Digest) trust.Image {
	return trust.Image{Digests: append(st.manifestsOf(id), id), Evidence: st.Evidence[id]}
}

// keepEvidence adds to the evidence of an image, and forgets that of removed images.
func (s *Store) keepEvidence(id digest.Digest, more trust.Evidence) error {
	before := s.state.Load().trustImage(id)
	if reflect.DeepEqual(before.Evidence, s.policy().Merge(before, more)) {
		return nil
	}
	return s.change(func(st *state) error {
		all := map[digest.Digest]trust.Evidence{}
		maps.Copy(all, st.Evidence)
		all[id] = s.policy().Merge(st.trustImage(id), more)
		maps.DeleteFunc(all, func(other digest.Digest, _ trust.Evidence) bool { return len(st.targets(other)) == 0 })
		st.Evidence = all
		return nil
	})
}
