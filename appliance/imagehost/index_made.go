package imagehost

import (
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"skep/appliance/wire"
	"skep/exec/imagetag"
)

// Made returns the images that no registry is known to have, ordered by digest: those that a tag
// means, with these tags, and those that one of the references in used is pinned to.
func (d *Index) Made(used []string) []wire.Image {
	d.mu.Lock()
	tags := slices.Sorted(maps.Keys(d.names))
	d.mu.Unlock()
	made := map[digest.Digest]wire.Image{}
	for _, name := range slices.Concat(tags, used) {
		image, _, ok := d.Lookup(name)
		_, isTag := slices.BinarySearch(tags, name)
		// A pulled image under a name of its own cannot be pulled again by that name.
		claim := imagetag.Parse(image.Descriptor.Annotations[name])
		renamed := isTag && claim != (imagetag.Claim{}) && !claim.Registry
		if !ok || claim.Registry || pulled(image) && !renamed {
			continue
		}
		image.Names = made[image.Descriptor.Digest].Names
		if isTag && !slices.Contains(image.Names, name) {
			image.Names = append(image.Names, name)
		}
		made[image.Descriptor.Digest] = image
	}
	return slices.SortedFunc(maps.Values(made), func(a, b wire.Image) int {
		return strings.Compare(string(a.Descriptor.Digest), string(b.Descriptor.Digest))
	})
}
