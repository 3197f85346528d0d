package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/trust"
)

// Load loads all images of an archive: of docker save since version 1.10, or a tar of an
// OCI layout. The archive and its layers may be plain or compressed with gzip, zstd, bzip2 or xz.
// If platforms are given, images for other platforms are left out.
func (s *Service) Load(ctx context.Context, archive io.Reader, progress func(jsonstream.Message), only ...ocispec.Platform) error {
	return s.load(ctx, newReporter(progress), nil, func(b *bundle) error {
		b.only = only
		return b.readArchive(ctx, archive, s.store.Limits())
	})
}

// load loads the images that fill puts into a bundle: all of them or none. It calls note
// with their targets in the change that adds them to the state.
func (s *Service) load(ctx context.Context, report *reporter, note func(*catalog.Catalog, []digest.Digest), fill func(*bundle) error) error {
	lease := s.blobs.Lease()
	err := func() error {
		defer lease.Release()
		b := s.newBundle(lease)
		if err := fill(b); err != nil {
			return err
		}
		l := loader{s: s, bundle: b, lease: lease, report: report}
		if err := l.read(ctx); err != nil {
			return err
		}
		return l.finish(note)
	}()
	_, sweepErr := s.store.Sweep()
	return errors.Join(err, sweepErr)
}

// loader is one load.
type loader struct {
	s      *Service
	bundle *bundle
	lease  *content.Lease
	report *reporter
	found  []namedImage
	// signatures are those of all images of the bundle.
	signatures []trust.Signature
}

// namedImage is one image of a bundle, with the keys of its names.
type namedImage struct {
	catalog.Record
	keys []string
}

// read finds the images of a bundle. An OCI layout is preferred because it has
// the manifests; the names may be in Docker's manifest only.
func (l *loader) read(ctx context.Context) error {
	if err := l.readSignatureList(ctx); err != nil {
		return err
	}
	switch {
	case l.bundle.has("index.json"):
		return l.readLayout(ctx)
	case l.bundle.has("manifest.json"):
		return l.readDocker(ctx)
	}
	return catalog.InvalidDocument("the archive has neither index.json nor manifest.json")
}

// dockerEntry is one image in Docker's manifest.json.
type dockerEntry struct {
	Config   string
	RepoTags []string
	Layers   []string
}

func decodeDockerManifest(b []byte) ([]dockerEntry, error) {
	var entries []dockerEntry
	if err := json.Unmarshal(b, &entries); err != nil {
		return nil, catalog.InvalidDocument("manifest.json: %v", err)
	}
	for _, e := range entries {
		if len(e.Layers) > catalog.MaxLayers {
			return nil, catalog.InvalidDocument("manifest.json: %d layers exceed the limit of %d", len(e.Layers), catalog.MaxLayers)
		}
	}
	return entries, nil
}

func (l *loader) readDocker(ctx context.Context) error {
	b, err := l.bundle.document(ctx, "manifest.json")
	if err != nil {
		return err
	}
	entries, err := decodeDockerManifest(b)
	if err != nil {
		return err
	}
	for _, e := range entries {
		rec, err := l.dockerImage(ctx, e)
		if errors.Is(err, errOtherPlatform) {
			continue
		}
		if err != nil {
			return err
		}
		keys, err := dockerKeys(e.RepoTags)
		if err != nil {
			return err
		}
		l.found = append(l.found, namedImage{rec, keys})
	}
	return nil
}

// dockerImage makes the manifest that Docker's archives do not have, for the
// layers as they are in the archive.
func (l *loader) dockerImage(ctx context.Context, e dockerEntry) (catalog.Record, error) {
	config, err := l.bundle.find(ctx, e.Config)
	if err != nil {
		return catalog.Record{}, err
	}
	m := ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2},
		MediaType: ocispec.MediaTypeImageManifest,
		Config:    ocispec.Descriptor{MediaType: ocispec.MediaTypeImageConfig, Digest: config},
	}
	if m.Config.Size, err = l.s.blobs.Size(config); err != nil {
		return catalog.Record{}, err
	}
	if m.Layers, err = l.describe(ctx, e.Layers); err != nil {
		return catalog.Record{}, err
	}
	body, err := json.Marshal(m)
	if err != nil {
		return catalog.Record{}, err
	}
	target := ocispec.Descriptor{MediaType: m.MediaType, Digest: digest.FromBytes(body), Size: int64(len(body))}
	l.lease.Hold(target.Digest)
	if _, err := l.s.blobs.Write(body); err != nil {
		return catalog.Record{}, err
	}
	return l.image(ctx, target, target)
}

// describe returns the descriptors of layers that are files of the archive.
func (l *loader) describe(ctx context.Context, names []string) ([]ocispec.Descriptor, error) {
	layers := []ocispec.Descriptor{}
	for _, name := range names {
		d, err := l.bundle.find(ctx, name)
		if err != nil {
			return nil, err
		}
		f, desc, err := l.s.store.OtherBlob(d, ocispec.Descriptor{})
		if err != nil {
			return nil, err
		}
		_ = f.Close()
		layers = append(layers, desc)
	}
	return layers, nil
}

// image loads an image whose manifest is in the store: it checks its documents and unpacks
// its layers.
func (l *loader) image(ctx context.Context, target, chosen ocispec.Descriptor) (catalog.Record, error) {
	rec := catalog.Record{Target: target, Manifest: chosen.Digest, Tagged: time.Now()}
	body, err := l.s.blobs.Bytes(chosen.Digest, catalog.MaxDocument)
	if err != nil {
		return rec, err
	}
	m, err := catalog.DecodeManifest(body)
	if err != nil {
		return rec, err
	}
	if err = l.bundle.blob(ctx, m.Config.Digest); err != nil {
		return rec, err
	}
	rec.Config = m.Config.Digest
	img, err := l.s.store.Read(rec)
	if err != nil {
		return rec, err
	}
	if !l.bundle.only.allow(img.Spec.Platform) {
		return rec, errOtherPlatform
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i, desc := range m.Layers {
		diffID := img.Spec.RootFS.DiffIDs[i]
		l.lease.Hold(diffID, desc.Digest)
		if l.s.layers.Has(diffID) {
			continue
		}
		if err := l.bundle.blob(ctx, desc.Digest); err != nil {
			return rec, errors.Join(err, group.Wait())
		}
		group.Go(func() error {
			bar := l.report.bar(short(diffID), "Loading layer", desc.Size)
			return l.s.store.UnpackBlob(ctx, diffID, desc, bar.step)
		})
	}
	return rec, group.Wait()
}

// finish adds the images to the state and reports them.
func (l *loader) finish(note func(*catalog.Catalog, []digest.Digest)) error {
	if len(l.found) == 0 && len(l.bundle.only) > 0 {
		return l.bundle.only.missing()
	}
	if len(l.found) == 0 {
		return catalog.InvalidDocument("the archive holds no image")
	}
	var targets []digest.Digest
	for _, f := range l.found {
		if err := l.s.store.Commit(f.Record, f.keys...); err != nil {
			return err
		}
		if err := l.s.keepEvidence(f.Config, trust.Evidence{Signatures: l.signatures}); err != nil {
			return err
		}
		targets = append(targets, f.Target.Digest)
	}
	if note != nil {
		err := l.s.store.Change(func(st *catalog.Catalog) error {
			note(st, targets)
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, f := range l.found {
		labels := l.s.store.Labels(f.Record)
		if len(f.keys) == 0 {
			l.report.line("Loaded image ID: " + f.ID())
			l.s.store.Publish(events.ActionLoad, f.ID(), f.ID(), labels)
		}
		for _, key := range f.keys {
			l.report.line("Loaded image: " + catalog.Familiar(key))
			l.s.store.Publish(events.ActionLoad, f.ID(), catalog.Familiar(key), labels)
		}
	}
	return nil
}

// dockerKeys returns the keys of names of an archive.
func dockerKeys(names []string) ([]string, error) {
	var keys []string
	for _, name := range names {
		key, err := nameKey(name)
		if err != nil {
			return nil, err
		}
		if key != "" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// nameKey returns the key of a name's tag. A name with only a digest has none: images are found by
// their digests without it.
func nameKey(name string) (string, error) {
	named, err := catalog.ParseName(name)
	if err != nil {
		return "", fmt.Errorf("name of an image: %w", err)
	}
	if _, hasTag := named.(reference.Tagged); !hasTag && catalog.DigestOf(named) != "" {
		return "", nil
	}
	if reference.FamiliarName(named) == digest.SHA256.String() {
		return "", catalog.InvalidDocument("image name %q is not a valid tag", name)
	}
	return catalog.TagKey(named, catalog.TagOf(named)), nil
}
