package images

import (
	"cmp"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/exec/imagetag"
)

func madeNow() imagetag.Claim { return imagetag.Claim{At: time.Now()} }

// claimOfTag returns the claim for docker tag. To pull name@digest and call it name:tag is how
// programs, and the pool, pull a tag that they have resolved: that makes no image here.
func claimOfTag(rec catalog.Record, source string, target reference.Named) imagetag.Claim {
	if source == catalog.DigestKey(target, rec.Target.Digest) && (rec.From == catalog.FromRegistry || rec.From == catalog.FromNode) {
		return imagetag.Claim{Registry: rec.From == catalog.FromRegistry, Copy: true}
	}
	return madeNow()
}

// Commit adds an image that was made on this node.
func (s *Store) Commit(rec catalog.Record, keys ...string) error {
	rec.From = catalog.MadeHere
	rec.Built = cmp.Or(rec.Built, new(false))
	return s.CommitAs(rec, madeNow(), keys...)
}

// CommitAs adds an image to the state under the given keys. If the target had an image of
// another platform, that stays as an image of its own: containers may use it.
func (s *Store) CommitAs(rec catalog.Record, claim imagetag.Claim, keys ...string) error {
	return s.Change(func(st *catalog.Catalog) error {
		if old, ok := st.Images[rec.Target.Digest]; ok && old.Config != rec.Config && old.Manifest != rec.Manifest {
			size, err := s.blobs.Size(old.Manifest)
			if err != nil {
				return err
			}
			old.Target = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: old.Manifest, Size: size}
			old.Via = nil
			st.Images[old.Manifest] = old
		}
		st.Add(rec, claim, keys...)
		return nil
	})
}

// RecogniseBuilds notes which of the images that an earlier version has made here were built, by their time.
func (s *Store) RecogniseBuilds(wasBuilt func(created time.Time) bool) error {
	built := map[digest.Digest]bool{}
	for target, rec := range s.Catalog().Images {
		if rec.From == catalog.MadeHere && rec.Built == nil {
			img, err := s.Read(rec)
			built[target] = err == nil && img.Spec.Created != nil && wasBuilt(*img.Spec.Created)
		}
	}
	if len(built) == 0 {
		return nil
	}
	return s.Change(func(st *catalog.Catalog) error {
		for target, is := range built {
			if rec, ok := st.Images[target]; ok && rec.Built == nil {
				rec.Built = &is
				st.Images[target] = rec
			}
		}
		return nil
	})
}
