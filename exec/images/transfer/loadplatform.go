package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/store/errkind"
)

// errOtherPlatform marks an image of an archive that a load leaves out.
var errOtherPlatform = errors.New("image is for another platform")

// platformFilter is the platforms that a load is limited to. An empty one allows all.
type platformFilter []ocispec.Platform

func (f platformFilter) allow(p ocispec.Platform) bool {
	return len(f) == 0 || platforms.Any(f...).Match(p)
}

// missing returns the error for an archive of which the filter allows nothing.
func (f platformFilter) missing() error {
	var names []string
	for _, p := range f {
		names = append(names, platforms.Format(p))
	}
	return errkind.Errorf(errdefs.ErrNotFound, "the archive does not provide the specified platform (%s)", strings.Join(names, ", "))
}

// requested returns the manifest of an index that is in the archive and for a requested platform.
func (l *loader) requested(ctx context.Context, list []catalog.IndexEntry) (catalog.IndexEntry, error) {
	found := slices.DeleteFunc(list, func(m catalog.IndexEntry) bool {
		return m.Platform != nil && !l.bundle.only.allow(*m.Platform) || l.bundle.blob(ctx, m.Digest) != nil
	})
	switch {
	case len(found) == 0:
		return catalog.IndexEntry{}, errOtherPlatform
	case len(found) > 1 && len(l.bundle.only) > 1:
		return catalog.IndexEntry{}, errkind.Errorf(errdefs.ErrNotImplemented, "a node stores only one platform of an image; specify a single --platform")
	}
	return found[0], nil
}
