package catalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/exec/imagetag"
)

// Add sets an image and its names. An image that was made here stays so, whatever is pulled.
func (st *Catalog) Add(rec Record, claim imagetag.Claim, keys ...string) {
	old, known := st.Images[rec.Target.Digest]
	if known && (old.From == MadeHere || rec.From == FromNode) {
		rec.From = old.From
	}
	rec.Built = cmp.Or(rec.Built, old.Built)
	rec.Served = rec.Served || old.Served
	for _, key := range slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !IsTag(key) }) {
		if st.Names[key] == rec.Target.Digest && claim.Copy && !st.Claim(key).Copy {
			st.Claims[key] = st.Claim(key) // the original does not become a copy
		} else {
			st.Claims[key] = claim
		}
	}
	st.Images[rec.Target.Digest] = rec
	for _, key := range keys {
		st.Names[key] = rec.Target.Digest
	}
}

// Untag removes names, and returns them as the API reports them.
func (st *Catalog) Untag(keys []string) (done []image.DeleteResponse) {
	for _, key := range keys {
		delete(st.Names, key)
		done = append(done, image.DeleteResponse{Untagged: Familiar(key)})
	}
	return done
}

// Drop removes an image with all its names.
func (st *Catalog) Drop(id digest.Digest) []image.DeleteResponse {
	done := st.Untag(st.KeysOfImage(id))
	for _, t := range st.Targets(id) {
		delete(st.Images, t)
	}
	return append(done, image.DeleteResponse{Deleted: id.String()})
}

// Claim returns the claim of a tag. Older versions stored none; there a tag was pulled or
// pushed if its repository has the image's digest, too.
func (st *Catalog) Claim(key string) imagetag.Claim {
	if c, ok := st.Claims[key]; ok {
		return c
	}
	target := st.Names[key]
	return imagetag.Claim{Registry: st.Names[Repository(key)+"@"+target.String()] != "", At: st.Images[target].Tagged}
}

// Superseded reports whether a deploy has made a tag, and a later one has made another in the same repository.
func (st *Catalog) Superseded(key string) bool {
	own := st.Claims[key]
	if !own.Deploy {
		return false
	}
	for other, c := range st.Claims {
		if c.Deploy && c.At.After(own.At) && Repository(other) == Repository(key) {
			return true
		}
	}
	return false
}

// TakesCopy reports whether a tag is free, or an older copy.
func (st *Catalog) TakesCopy(key string, c imagetag.Claim) bool {
	return st.Names[key] == "" || c.Replaces(st.Claim(key), false)
}

// Annotations returns what the leader is told about an image's origin.
func (st *Catalog) Annotations(rec Record, tags []string) map[string]string {
	all := map[string]string{}
	for _, key := range tags {
		all[key] = st.Claim(key).String()
	}
	if rec.From == FromRegistry {
		all[imagetag.InRegistry] = "true"
	}
	return all
}

// HasLoaded reports whether the archive at path was loaded when it had this mark, and all its
// images are still here.
func (st *Catalog) HasLoaded(path, mark string) bool {
	fields := strings.Fields(st.Seen[path])
	if len(fields) == 0 || fields[0] != mark {
		return false
	}
	for _, f := range fields[1:] {
		if _, ok := st.Images[digest.Digest(f)]; !ok {
			return false
		}
	}
	return true
}

// Preloaded reports whether a target came from one of the archives in Seen.
func (st *Catalog) Preloaded(target digest.Digest) bool {
	for _, seen := range st.Seen {
		if strings.Contains(seen, target.String()) {
			return true
		}
	}
	return false
}
