package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/exec/trust"
)

// containerdName is where containerd and Docker write an image's whole name.
const containerdName = "io.containerd.image.name"

// readLayout finds the images of an OCI layout.
func (l *loader) readLayout(ctx context.Context) error {
	b, err := l.bundle.document(ctx, "index.json")
	if err != nil {
		return err
	}
	index, err := catalog.DecodeIndex(b)
	if err != nil {
		return err
	}
	if len(index.Manifests) == 0 && l.bundle.has("manifest.json") {
		return l.readDocker(ctx) // some versions of Docker leave images without a name out of the index
	}
	docker, err := l.dockerNames(ctx)
	if err != nil {
		return err
	}
	for _, desc := range l.entries(index) {
		if err := l.layoutImage(ctx, desc, docker); err != nil && !errors.Is(err, errOtherPlatform) {
			return err
		}
	}
	return nil
}

// entries are the images of index.json. Where it is itself the index of one
// image for several platforms, only this node's is wanted, unless others are requested.
func (l *loader) entries(index ocispec.Index) []ocispec.Descriptor {
	platforms := len(index.Manifests) > 1 && len(l.bundle.only) == 0
	for _, m := range index.Manifests {
		platforms = platforms && m.Platform != nil && layoutName(m) == ""
	}
	if platforms {
		want, err := catalog.ParsePlatform("")
		if chosen, ok := catalog.Choose(catalog.EntriesOf(index), want); ok && err == nil {
			return []ocispec.Descriptor{chosen.Descriptor}
		}
	}
	return index.Manifests
}

func (l *loader) layoutImage(ctx context.Context, desc ocispec.Descriptor, docker map[digest.Digest][]string) error {
	if err := l.bundle.blob(ctx, desc.Digest); err != nil {
		return err
	}
	target := ocispec.Descriptor{MediaType: desc.MediaType, Digest: desc.Digest, Size: desc.Size}
	body, err := l.s.blobs.Bytes(desc.Digest, catalog.MaxDocument)
	if err != nil {
		return err
	}
	if target.MediaType == "" {
		target.MediaType = catalog.MediaTypeOf(body)
	}
	if m, err := catalog.DecodeManifest(body); err == nil && trust.IsArtifact(m) {
		return l.readArtifact(ctx, m)
	} else if err == nil && catalog.IsArtifact(m) {
		return nil
	}
	chosen := catalog.IndexEntry{Descriptor: target}
	if catalog.IsIndex(target.MediaType) {
		if chosen, err = l.present(ctx, body); err != nil {
			return err
		}
	} else if !catalog.IsManifest(target.MediaType) {
		return nil // an artifact
	}
	rec, err := l.image(ctx, target, chosen.Descriptor)
	if err != nil {
		return err
	}
	rec.Via = chosen.Via
	var keys []string
	if name := layoutName(desc); name != "" {
		keys, err = dockerKeys([]string{name})
	} else {
		keys, err = dockerKeys(docker[rec.Config])
	}
	if err != nil {
		return err
	}
	l.add(rec, keys)
	return nil
}

// add notes an image, once for all its names.
func (l *loader) add(rec catalog.Record, keys []string) {
	for i, f := range l.found {
		if f.Target.Digest == rec.Target.Digest {
			l.found[i].keys = slices.Compact(slices.Sorted(slices.Values(append(f.keys, keys...))))
			return
		}
	}
	l.found = append(l.found, namedImage{rec, keys})
}

// present chooses the manifest of an index for this node's platform, or else
// the first whose blob is here: archives need not hold all platforms.
func (l *loader) present(ctx context.Context, body []byte) (catalog.IndexEntry, error) {
	candidates, err := l.manifestsOf(ctx, body)
	if err != nil {
		return catalog.IndexEntry{}, err
	}
	if len(l.bundle.only) > 0 {
		return l.requested(ctx, candidates)
	}
	want, err := catalog.ParsePlatform("")
	if err != nil {
		return catalog.IndexEntry{}, err
	}
	if chosen, ok := catalog.Choose(candidates, want); ok {
		candidates = append([]catalog.IndexEntry{chosen}, candidates...)
	}
	for _, m := range candidates {
		if m.Platform != nil && m.Platform.OS == "unknown" {
			continue // attestations
		}
		if l.bundle.blob(ctx, m.Digest) == nil {
			return m, nil
		}
	}
	return catalog.IndexEntry{}, catalog.InvalidDocument("the archive has none of the manifests that its index lists")
}

// manifestsOf returns the manifests of an index, and of the indexes in it that the archive has.
func (l *loader) manifestsOf(ctx context.Context, body []byte) ([]catalog.IndexEntry, error) {
	index, err := catalog.DecodeIndex(body)
	if err != nil {
		return nil, err
	}
	read := func(d ocispec.Descriptor) ([]byte, error) {
		if err := l.bundle.blob(ctx, d.Digest); err != nil {
			return nil, err
		}
		return l.s.blobs.Bytes(d.Digest, catalog.MaxDocument)
	}
	w := catalog.IndexWalk{Manifest: read, Config: read, Wanted: l.bundle.only.allow}
	if list := w.Expand(catalog.EntriesOf(index)); len(list) > 0 {
		return list, nil
	}
	return nil, w.Err
}

// layoutName is the whole name of an image in a layout. The annotation of OCI
// may be a tag only, which names nothing.
func layoutName(d ocispec.Descriptor) string {
	if name := d.Annotations[containerdName]; name != "" {
		return name
	}
	if name := d.Annotations[ocispec.AnnotationRefName]; strings.ContainsAny(name, "/:") {
		return name
	}
	return ""
}

// dockerNames are the names of Docker's manifest, if there is one, by config.
func (l *loader) dockerNames(ctx context.Context) (map[digest.Digest][]string, error) {
	names := map[digest.Digest][]string{}
	if !l.bundle.has("manifest.json") {
		return names, nil
	}
	b, err := l.bundle.document(ctx, "manifest.json")
	if err != nil {
		return nil, err
	}
	entries, err := decodeDockerManifest(b)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if d, err := l.bundle.find(ctx, e.Config); err == nil {
			names[d] = append(names[d], e.RepoTags...)
		}
	}
	return names, nil
}
