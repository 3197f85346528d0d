package images

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/registry"
	"skep/store/errkind"
)

// maxLookups is how many entries of an index are read to find a platform's manifest: indexes in
// it, and manifests whose platform it does not name.
const maxLookups = 32

// entry is a manifest of an index.
type entry struct {
	ocispec.Descriptor
	// via are the indexes between the outermost one and the manifest.
	via []digest.Digest
}

func entriesOf(index ocispec.Index) []entry {
	list := make([]entry, len(index.Manifests))
	for i, d := range index.Manifests {
		if d.Platform != nil && d.Platform.OS == "" && d.Platform.Architecture == "" {
			d.Platform = nil
		}
		list[i].Descriptor = d
	}
	return list
}

// choose returns the entry that fits a platform best.
func choose(list []entry, want ocispec.Platform) (entry, bool) {
	if len(list) == 1 && list[0].Platform == nil {
		return list[0], true // its config has the platform
	}
	match := matcherOf(want)
	var best entry
	for _, m := range list {
		if m.Platform != nil && match.Match(*m.Platform) && (best.Platform == nil || match.Less(*m.Platform, *best.Platform)) {
			best = m
		}
	}
	return best, best.Platform != nil
}

// chooseOrUnnamed is choose for an expanded list. If nothing fits, it returns the first image
// whose config names no architecture either.
func chooseOrUnnamed(list []entry, want ocispec.Platform) (entry, bool) {
	best, ok := choose(list, want)
	if i := slices.IndexFunc(list, func(e entry) bool { return e.Platform == nil }); !ok && i >= 0 {
		return list[i], true
	}
	return best, ok
}

// matcherOf returns the platforms that can stand for one. An image that is not made for plain
// amd64 is taken for the lowest level of that architecture that it has.
func matcherOf(want ocispec.Platform) platforms.MatchComparer {
	if want.Architecture != "amd64" || want.Variant != "" {
		return platforms.Only(want)
	}
	var order []ocispec.Platform
	for _, level := range []string{"", "v2", "v3", "v4"} {
		order = append(order, ocispec.Platform{OS: want.OS, Architecture: "amd64", Variant: level})
	}
	return platforms.Ordered(append(order, ocispec.Platform{OS: want.OS, Architecture: "386"})...)
}

// indexWalk turns an index into a list of manifests with their platforms.
type indexWalk struct {
	// manifest and config return the content of a document, and keep it in the store.
	manifest, config func(ocispec.Descriptor) ([]byte, error)
	// wanted reports whether to look into an index that is for a platform.
	wanted func(ocispec.Platform) bool

	lookups int
	// err is why the first entry was left out. An archive or another node need not have all.
	err error
}

// expand replaces the indexes of a list by their manifests, and adds missing platforms.
func (w *indexWalk) expand(list []entry) (flat []entry) {
	for _, e := range list {
		if e.Platform != nil && (!isIndex(e.MediaType) || !w.wanted(*e.Platform)) {
			flat = append(flat, e)
			continue
		}
		if w.lookups++; w.lookups > maxLookups {
			w.err = cmp.Or(w.err, badImage("index: more than %d of its entries are indexes or name no platform", maxLookups))
			continue
		}
		found, err := w.lookUp(e)
		flat, w.err = append(flat, found...), cmp.Or(w.err, err)
	}
	return flat
}

// lookUp returns the manifests that an entry stands for.
func (w *indexWalk) lookUp(e entry) ([]entry, error) {
	body, err := w.manifest(e.Descriptor)
	if err != nil {
		return nil, err
	}
	if !isIndex(mediaTypeOf(body)) {
		return w.withPlatform(e, body)
	}
	index, err := decodeIndex(body)
	if err != nil {
		return nil, err
	}
	inner := entriesOf(index)
	for i := range inner {
		inner[i].Platform = cmp.Or(inner[i].Platform, e.Platform)
		inner[i].via = append(slices.Clone(e.via), e.Digest)
	}
	return w.expand(inner), nil
}

// withPlatform returns a manifest with the platform of its config, or nothing for an artifact.
func (w *indexWalk) withPlatform(e entry, body []byte) ([]entry, error) {
	m, err := decodeManifest(body)
	if err != nil || isArtifact(m) {
		return nil, err
	}
	if body, err = w.config(m.Config); err != nil {
		return nil, err
	}
	c, err := decodeConfig(body, len(m.Layers))
	if err != nil {
		return nil, err
	}
	if c.Architecture != "" {
		e.Platform = &c.Platform
	}
	return []entry{e}, nil
}

// choose finds the manifest of the wanted platform and reads it.
func (p *puller) choose(ctx context.Context, body []byte) (entry, []byte, error) {
	index, err := decodeIndex(body)
	if err != nil {
		return entry{}, nil, err
	}
	w := p.walk(ctx)
	chosen, ok := choose(entriesOf(index), p.want)
	if !ok || isIndex(chosen.MediaType) {
		chosen, ok = chooseOrUnnamed(w.expand(entriesOf(index)), p.want)
	}
	if !ok {
		return entry{}, nil, cmp.Or(w.err, errkind.Errorf(errdefs.ErrNotFound,
			"no matching manifest for %s in the manifest list entries", platforms.Format(p.want)))
	}
	body, err = w.manifest(chosen.Descriptor)
	return chosen, body, err
}

// walk returns a walk that reads from the origins of a pull.
func (p *puller) walk(ctx context.Context) *indexWalk {
	return &indexWalk{
		wanted: matcherOf(p.want).Match,
		manifest: func(d ocispec.Descriptor) ([]byte, error) {
			return p.fetchOnce(ctx, d.Digest, func(o origin) ([]byte, error) {
				if registry.Embedded(d) {
					return d.Data, nil
				}
				body, _, err := o.Manifest(ctx, d.Digest.String())
				return body, err
			})
		},
		config: func(d ocispec.Descriptor) ([]byte, error) {
			return p.fetchOnce(ctx, d.Digest, func(o origin) ([]byte, error) { return o.Bytes(ctx, d) })
		},
	}
}

// fetchOnce returns a document of the store. If that lacks it, it is read from an origin and kept.
func (p *puller) fetchOnce(ctx context.Context, d digest.Digest, read func(origin) ([]byte, error)) ([]byte, error) {
	p.lease.Hold(d)
	body, err := p.s.blobs.Bytes(d, maxDocument)
	if err == nil {
		return body, nil
	}
	err = p.each(ctx, d, func(o origin) (failed error) {
		body, failed = read(o)
		return failed
	})
	if err != nil {
		return nil, err
	}
	return body, p.keep(d, body)
}
