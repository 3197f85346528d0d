package registry

import (
	"context"
	"strings"

	"github.com/opencontainers/go-digest"
)

// Referrers reads the index of the manifests whose subject is d, such as signatures. In a
// registry without the referrers API that index has a tag.
func (r *Repository) Referrers(ctx context.Context, d digest.Digest) ([]byte, error) {
	body, _, err := r.document(ctx, "referrers", d.String())
	if err != nil {
		body, _, err = r.Manifest(ctx, strings.Replace(d.String(), ":", "-", 1))
	}
	return body, err
}
