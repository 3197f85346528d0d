package transfer

import (
	"cmp"
	"context"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/exec/registry"
	"skep/store/errkind"
)

// choose finds the manifest of the wanted platform and reads it.
func (p *puller) choose(ctx context.Context, body []byte) (catalog.IndexEntry, []byte, error) {
	index, err := catalog.DecodeIndex(body)
	if err != nil {
		return catalog.IndexEntry{}, nil, err
	}
	w := p.walk(ctx)
	chosen, ok := catalog.Choose(catalog.EntriesOf(index), p.want)
	if !ok || catalog.IsIndex(chosen.MediaType) {
		chosen, ok = catalog.ChooseOrUnnamed(w.Expand(catalog.EntriesOf(index)), p.want)
	}
	if !ok {
		return catalog.IndexEntry{}, nil, cmp.Or(w.Err, errkind.Errorf(errdefs.ErrNotFound,
			"no matching manifest for %s in the manifest list entries", platforms.Format(p.want)))
	}
	body, err = w.Manifest(chosen.Descriptor)
	return chosen, body, err
}

// walk returns a walk that reads from the origins of a pull.
func (p *puller) walk(ctx context.Context) *catalog.IndexWalk {
	return &catalog.IndexWalk{
		Wanted: catalog.MatcherOf(p.want).Match,
		Manifest: func(d ocispec.Descriptor) ([]byte, error) {
			return p.fetchOnce(ctx, d.Digest, func(o origin) ([]byte, error) {
				if registry.Embedded(d) {
					return d.Data, nil
				}
				body, _, err := o.Manifest(ctx, d.Digest.String())
				return body, err
			})
		},
		Config: func(d ocispec.Descriptor) ([]byte, error) {
			return p.fetchOnce(ctx, d.Digest, func(o origin) ([]byte, error) { return o.Bytes(ctx, d) })
		},
	}
}

// fetchOnce returns a document of the store. If that lacks it, it is read from an origin and kept.
func (p *puller) fetchOnce(ctx context.Context, d digest.Digest, read func(origin) ([]byte, error)) ([]byte, error) {
	p.lease.Hold(d)
	body, err := p.s.blobs.Bytes(d, catalog.MaxDocument)
	if err == nil {
		return body, nil
	}
	err = p.each(ctx, d, func(o origin) (err error) {
		body, err = read(o)
		return err
	})
	if err != nil {
		return nil, err
	}
	return body, p.keep(d, body)
}
