package catalog

import (
	"cmp"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxLookups is how many entries of an index are read to find a platform's manifest: indexes in
// it, and manifests whose platform it does not name.
const maxLookups = 32

// IndexEntry is a manifest of an index.
type IndexEntry struct {
	ocispec.Descriptor
	// Via are the indexes between the outermost one and the manifest.
	Via []digest.Digest
}

// EntriesOf returns the entries of an index. An empty platform counts as none.
func EntriesOf(index ocispec.Index) []IndexEntry {
	list := make([]IndexEntry, len(index.Manifests))
	for i, d := range index.Manifests {
		if d.Platform != nil && d.Platform.OS == "" && d.Platform.Architecture == "" {
			d.Platform = nil
		}
		list[i].Descriptor = d
	}
	return list
}

// Choose returns the entry that fits a platform best.
func Choose(list []IndexEntry, want ocispec.Platform) (IndexEntry, bool) {
	if len(list) == 1 && list[0].Platform == nil {
		return list[0], true // its config has the platform
	}
	match := MatcherOf(want)
	var best IndexEntry
	for _, m := range list {
		if m.Platform != nil && match.Match(*m.Platform) && (best.Platform == nil || match.Less(*m.Platform, *best.Platform)) {
			best = m
		}
	}
	return best, best.Platform != nil
}

// ChooseOrUnnamed is [Choose] for an expanded list. If nothing fits, it returns the first image
// whose config names no architecture either.
func ChooseOrUnnamed(list []IndexEntry, want ocispec.Platform) (IndexEntry, bool) {
	best, ok := Choose(list, want)
	if i := slices.IndexFunc(list, func(e IndexEntry) bool { return e.Platform == nil }); !ok && i >= 0 {
		return list[i], true
	}
	return best, ok
}

// IndexWalk turns an index into a list of manifests with their platforms.
type IndexWalk struct {
	// Manifest and Config return the content of a document, and keep it in the store.
	Manifest, Config func(ocispec.Descriptor) ([]byte, error)
	// Wanted reports whether to look into an index that is for a platform.
	Wanted func(ocispec.Platform) bool

	lookups int
	// Err is why the first entry was left out. An archive or another node need not have all.
	Err error
}

// Expand replaces the indexes of a list by their manifests, and adds missing platforms.
func (w *IndexWalk) Expand(list []IndexEntry) (flat []IndexEntry) {
	for _, e := range list {
		if e.Platform != nil && (!IsIndex(e.MediaType) || !w.Wanted(*e.Platform)) {
			flat = append(flat, e)
			continue
		}
		if w.lookups++; w.lookups > maxLookups {
			w.Err = cmp.Or(w.Err, InvalidDocument("index: more than %d of its entries are indexes or name no platform", maxLookups))
			continue
		}
		found, err := w.lookUp(e)
		flat, w.Err = append(flat, found...), cmp.Or(w.Err, err)
	}
	return flat
}

// lookUp returns the manifests that an entry stands for.
func (w *IndexWalk) lookUp(e IndexEntry) ([]IndexEntry, error) {
	body, err := w.Manifest(e.Descriptor)
	if err != nil {
		return nil, err
	}
	if !IsIndex(MediaTypeOf(body)) {
		return w.withPlatform(e, body)
	}
	index, err := DecodeIndex(body)
	if err != nil {
		return nil, err
	}
	inner := EntriesOf(index)
	for i := range inner {
		inner[i].Platform = cmp.Or(inner[i].Platform, e.Platform)
		inner[i].Via = append(slices.Clone(e.Via), e.Digest)
	}
	return w.Expand(inner), nil
}

// withPlatform returns a manifest with the platform of its config, or nothing for an artifact.
func (w *IndexWalk) withPlatform(e IndexEntry, body []byte) ([]IndexEntry, error) {
	m, err := DecodeManifest(body)
	if err != nil || IsArtifact(m) {
		return nil, err
	}
	if body, err = w.Config(m.Config); err != nil {
		return nil, err
	}
	c, err := DecodeConfig(body, len(m.Layers))
	if err != nil {
		return nil, err
	}
	if c.Architecture != "" {
		e.Platform = &c.Platform
	}
	return []IndexEntry{e}, nil
}
