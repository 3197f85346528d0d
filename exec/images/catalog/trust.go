package catalog

import (
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"skep/exec/images/imagename"
	"skep/exec/trust"
)

// RepositoriesOf returns the repository of ref or, if ref is the ID, those of all names of
// the image. An image without a name has the empty one.
func (st *Catalog) RepositoriesOf(ref string, id digest.Digest) []string {
	_, isID := imagename.AsID(ref)
	isID = isID || strings.HasPrefix(id.Encoded(), strings.TrimPrefix(ref, "sha256:"))
	if named, err := imagename.Parse(ref); err == nil && !isID {
		return []string{named.Name()}
	}
	var all []string
	for _, target := range st.Targets(id) {
		for _, key := range st.KeysOfTarget(target) {
			all = append(all, imagename.Repository(key))
		}
	}
	if len(all) == 0 {
		return []string{""}
	}
	return slices.Compact(all)
}

// ManifestsOf returns the digests of the indexes and manifests of an image.
func (st *Catalog) ManifestsOf(id digest.Digest) (all []digest.Digest) {
	for _, target := range st.Targets(id) {
		all = append(all, target, st.Images[target].Manifest)
	}
	return slices.Compact(all)
}

// TrustImage returns an image as the trust policy checks it.
func (st *Catalog) TrustImage(id digest.Digest) trust.Image {
	return trust.Image{Digests: append(st.ManifestsOf(id), id), Evidence: st.Evidence[id]}
}
