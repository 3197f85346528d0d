package catalog

import (
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"skep/exec/trust"
	"skep/store/ident"
)

// RepositoriesOf returns the repositories under which the trust policy checks the image id,
// which the user named as ref. If ref is a name, that is its repository. An ID, or a prefix of
// one, names no repository, so the result is then the repositories of all the image's names. It
// is never empty: for an image without a name it holds one empty string.
func (st *Catalog) RepositoriesOf(ref string, id digest.Digest) []string {
	_, isID := AsID(ref)
	isID = isID || ident.Abbreviates(strings.TrimPrefix(ref, "sha256:"), id.Encoded())
	if named, err := ParseName(ref); err == nil && !isID {
		return []string{named.Name()}
	}
	var all []string
	for _, target := range st.Targets(id) {
		for _, key := range st.KeysOfTarget(target) {
			all = append(all, Repository(key))
		}
	}
	if len(all) == 0 {
		return []string{""}
	}
	return slices.Compact(all)
}

// ManifestsOf returns the digests of an image's targets and manifests. A target is the index or
// manifest that a name refers to, and several targets can lead to the same image ID.
func (st *Catalog) ManifestsOf(id digest.Digest) (all []digest.Digest) {
	for _, target := range st.Targets(id) {
		all = append(all, target, st.Images[target].Manifest)
	}
	return slices.Compact(all)
}

// TrustImage returns the trust policy's input for an image: the digests that determine its
// content, and the signatures and repositories that this node has found for it. The caller sets
// Repository: see [Catalog.RepositoriesOf].
func (st *Catalog) TrustImage(id digest.Digest) trust.Image {
	return trust.Image{Digests: append(st.ManifestsOf(id), id), Evidence: st.Evidence[id]}
}
