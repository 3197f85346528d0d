package transfer

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/jsonstream"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/imagetag"
	"skep/exec/registry"
	"skep/store/errkind"
)

// Push writes an image to the registry of its name: of an index, the manifest
// that is kept here.
func (s *Service) Push(ctx context.Context, ref string, auth *apiregistry.AuthConfig, progress func(jsonstream.Message)) error {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return err
	}
	st := s.store.Catalog()
	rec, _, ok := st.Named(named)
	if !ok {
		return errkind.Errorf(errdefs.ErrNotFound, "An image does not exist locally with the tag: %s", reference.FamiliarName(named))
	}
	lease := s.blobs.Lease()
	defer lease.Release()
	doc, err := s.document(ctx, rec)
	if err != nil {
		return err
	}
	p := pusher{s: s, report: newReporter(progress), from: siblings(st, rec, named)}
	if p.repo, err = s.registry.Load().Push(named, auth, p.from...); err != nil {
		return err
	}
	p.report.status("", "The push refers to repository ["+named.Name()+"]")
	if err := p.blobs(ctx, doc); err != nil {
		return err
	}
	target := digest.FromBytes(doc.body)
	to := catalog.LabelOf(named)
	if err := p.repo.PutManifest(ctx, to, doc.mediaType, doc.body); err != nil {
		return err
	}
	p.report.status("", to+": digest: "+target.String()+" size: "+strconv.Itoa(len(doc.body)))
	p.report.aux(apiPushResult{Tag: to, Digest: target.String(), Size: len(doc.body)})
	if err := s.notePush(named, rec.Target.Digest, target); err != nil {
		return err
	}
	s.publishName(events.ActionPush, reference.FamiliarString(named), rec)
	return nil
}

// apiPushResult is the last message of a push, for programs.
type apiPushResult struct {
	Tag    string
	Digest string
	Size   int
}

// document is a manifest for a push or a save: the store has the blobs of all its layers.
type document struct {
	mediaType string
	body      []byte
	manifest  ocispec.Manifest
	diffIDs   []digest.Digest
	own       bool // body is the image's own manifest
}

// document returns an image's manifest for a push or a save. It is the image's own, unless
// the blob of a layer was never fetched because the layer was already there in another
// compression.
func (s *Service) document(ctx context.Context, rec catalog.Record) (document, error) {
	img, err := s.store.Read(rec)
	if err != nil {
		return document{}, err
	}
	d := document{manifest: img.Content, diffIDs: img.Spec.RootFS.DiffIDs}
	d.manifest.Layers = slices.Clone(d.manifest.Layers)
	changed := false
	for i, l := range d.manifest.Layers {
		f, desc, layerErr := s.store.LayerBlob(ctx, d.diffIDs[i], l)
		if layerErr != nil {
			return d, layerErr
		}
		_ = f.Close()
		if desc.Digest != l.Digest {
			d.manifest.Layers[i], changed = desc, true
		}
	}
	if d.mediaType = d.manifest.MediaType; d.mediaType == "" {
		d.mediaType = ocispec.MediaTypeImageManifest
	}
	if d.own = !changed; d.own {
		d.body, err = s.blobs.Bytes(rec.Manifest, catalog.MaxDocument)
		return d, err
	}
	d.mediaType, d.manifest.MediaType = ocispec.MediaTypeImageManifest, ocispec.MediaTypeImageManifest
	d.manifest.Config.MediaType = ocispec.MediaTypeImageConfig
	d.body, err = json.Marshal(d.manifest)
	return d, err
}

// siblings returns the repositories of the same registry that have the image: the registry may
// mount its blobs from there.
func siblings(st *catalog.Catalog, rec catalog.Record, named reference.Named) []string {
	var from []string
	for _, key := range st.KeysOfTarget(rec.Target.Digest) {
		other, err := reference.ParseNormalizedNamed(key)
		if err != nil || reference.Domain(other) != reference.Domain(named) || catalog.DigestOf(other) == "" {
			continue
		}
		if p := reference.Path(other); p != reference.Path(named) && !slices.Contains(from, p) {
			from = append(from, p)
		}
	}
	return from
}

// pusher is one push.
type pusher struct {
	s      *Service
	repo   *registry.Repository
	report *reporter
	from   []string
}

// blobs pushes layers, several at a time, and then the config.
func (p *pusher) blobs(ctx context.Context, doc document) error {
	group, layerCtx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	seen := map[digest.Digest]bool{}
	for i, desc := range doc.manifest.Layers {
		if seen[desc.Digest] {
			continue
		}
		seen[desc.Digest] = true
		p.report.status(short(doc.diffIDs[i]), "Preparing")
		group.Go(func() error { return p.blob(layerCtx, short(doc.diffIDs[i]), desc) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return p.blob(ctx, "", doc.manifest.Config)
}

// blob pushes one blob; without an id it does so silently.
func (p *pusher) blob(ctx context.Context, id string, desc ocispec.Descriptor) error {
	report := func(status string) {
		if id != "" {
			p.report.status(id, status)
		}
	}
	there, err := p.repo.HasBlob(ctx, desc.Digest)
	if err != nil {
		return err
	}
	if there {
		report("Layer already exists")
		return nil
	}
	from := ""
	if len(p.from) > 0 {
		from = p.from[0]
	}
	outcome, err := p.repo.PutBlob(ctx, desc, from, func() (io.ReadCloser, error) {
		f, openErr := p.s.blobs.Reader(desc.Digest)
		if openErr != nil || id == "" {
			return f, openErr
		}
		return content.WithProgress(f, p.report.bar(id, "Pushing", desc.Size).step), nil
	})
	switch {
	case err != nil:
		return err
	case outcome == registry.Mounted:
		report("Mounted from " + from)
	default:
		report("Pushed")
	}
	return nil
}

// notePush records that the registry has an image under a name. Of an index it has only one manifest.
func (s *Service) notePush(named reference.Named, target, pushed digest.Digest) error {
	return s.store.Change(func(st *catalog.Catalog) error {
		if _, here := st.Images[target]; here && pushed == target {
			st.Names[catalog.DigestKey(named, target)] = target
		}
		if key := catalog.TagKey(named, catalog.TagOf(named)); catalog.DigestOf(named) == "" && st.Names[key] == target {
			st.Claims[key] = imagetag.Claim{Registry: true, At: time.Now()}
		}
		return nil
	})
}
