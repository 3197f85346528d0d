package catalog

import (
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/store/errkind"
	"skep/store/ident"
)

// Find returns the image of ref, and the key of the name by which it was found: empty if it
// was found by its ID.
func (st *Catalog) Find(ref string) (Record, string, error) {
	if ref == "" {
		return Record{}, "", errkind.Errorf(errdefs.ErrInvalidArgument, "invalid reference format")
	}
	if id, ok := AsID(ref); ok {
		if rec, ok := st.Image(id); ok {
			return rec, "", nil
		}
		return Record{}, "", errkind.Errorf(errdefs.ErrNotFound, "No such image: %s", ref)
	}
	named, err := ParseName(ref)
	if err == nil {
		if rec, key, ok := st.Named(named); ok {
			return rec, key, nil
		}
		if DigestOf(named) != "" {
			return Record{}, "", NotFound(ref)
		}
	}
	rec, found, prefixErr := st.prefix(ref)
	switch {
	case prefixErr != nil:
		return Record{}, "", prefixErr
	case found:
		return rec, "", nil
	case err != nil:
		return Record{}, "", err
	}
	return Record{}, "", NotFound(ref)
}

// Named finds a completed name. A name with a digest is found under any repository, because
// the digest alone identifies the image.
func (st *Catalog) Named(named reference.Named) (Record, string, bool) {
	if d := DigestOf(named); d != "" {
		for _, target := range slices.Sorted(maps.Keys(st.Images)) {
			if rec := st.Images[target]; target == d || rec.Manifest == d {
				key := DigestKey(named, target)
				if st.Names[key] == "" {
					key = ""
				}
				return rec, key, true
			}
		}
		return Record{}, "", false
	}
	key := TagKey(named, TagOf(named))
	rec, ok := st.Images[st.Names[key]]
	return rec, key, ok
}

// Image returns the image of an ID; of several with the same config, one with a name.
func (st *Catalog) Image(id digest.Digest) (Record, bool) {
	targets := st.Targets(id)
	if len(targets) == 0 {
		if rec, ok := st.Images[id]; ok {
			return rec, true
		}
		return Record{}, false
	}
	for _, t := range targets {
		if len(st.KeysOfTarget(t)) > 0 {
			return st.Images[t], true
		}
	}
	return st.Images[targets[0]], true
}

// Targets are the targets of all images with the given ID, in order.
func (st *Catalog) Targets(id digest.Digest) []digest.Digest {
	if st.targets != nil {
		return slices.Sorted(slices.Values(st.targets[id]))
	}
	var found []digest.Digest
	for target, rec := range st.Images {
		if rec.Config == id {
			found = append(found, target)
		}
	}
	slices.Sort(found)
	return found
}

// SortedTargets returns the targets of all images, in order.
func (st *Catalog) SortedTargets() []digest.Digest {
	return slices.Sorted(maps.Keys(st.Images))
}

// KeysOfTarget are the keys of all names of a target, in order.
func (st *Catalog) KeysOfTarget(target digest.Digest) []string {
	if st.keys != nil {
		return slices.Sorted(slices.Values(st.keys[target]))
	}
	var keys []string
	for key, t := range st.Names {
		if t == target {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// KeysOfImage returns the keys of all names of an ID in Docker's order, that of the canonical names.
func (st *Catalog) KeysOfImage(id digest.Digest) (keys []string) {
	for _, target := range st.Targets(id) {
		keys = append(keys, st.KeysOfTarget(target)...)
	}
	slices.Sort(keys)
	return keys
}

// FamiliarNames returns the names of an ID as users write them.
func (st *Catalog) FamiliarNames(id digest.Digest) (tags, digests []string) {
	tags, digests = []string{}, []string{}
	for _, key := range st.KeysOfImage(id) {
		if IsTag(key) {
			tags = append(tags, Familiar(key))
		} else {
			digests = append(digests, Familiar(key))
		}
	}
	return tags, digests
}

// IDs are the IDs of all images, in order.
func (st *Catalog) IDs() []digest.Digest {
	ids := map[digest.Digest]bool{}
	for _, rec := range st.Images {
		ids[rec.Config] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

// prefix finds the one image whose ID starts with ref.
func (st *Catalog) prefix(ref string) (Record, bool, error) {
	hex := strings.TrimPrefix(ref, "sha256:")
	if len(hex) < ident.LeastPrefix || strings.Trim(hex, "0123456789abcdef") != "" {
		return Record{}, false, nil
	}
	var found []digest.Digest
	for _, id := range st.IDs() {
		if strings.HasPrefix(id.Encoded(), hex) {
			found = append(found, id)
		}
	}
	if len(found) > 1 {
		return Record{}, false, errkind.Errorf(errdefs.ErrInvalidArgument, "image ID prefix %s is ambiguous", ref)
	}
	if len(found) == 0 {
		return Record{}, false, nil
	}
	rec, ok := st.Image(found[0])
	return rec, ok, nil
}
