package imagehost

import (
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"skep/appliance/wire"
	"skep/exec/imagetag"
)

// Made returns the images in the swarm that could not be pulled from a registry again, because they were built,
// loaded or tagged on a node. A backup of the swarm must include them. It considers every tag that a node has
// reported, and the references in used, which may be pinned to a digest. The result is ordered by digest, and each
// image has its tags as Names.
func (d *Index) Made(used []string) []wire.Image {
	d.mu.Lock()
	tags := slices.Sorted(maps.Keys(d.names))
	d.mu.Unlock()
	made := map[digest.Digest]wire.Image{}
	for _, name := range slices.Concat(tags, used) {
		image, _, ok := d.Lookup(name)
		_, isTag := slices.BinarySearch(tags, name)
		// The claim says how the name came to mean this image. It is empty if the node has reported none.
		claim := imagetag.Parse(image.Descriptor.Annotations[name])
		// An image that was pulled and then tagged with another name cannot be pulled by that name.
		renamed := isTag && claim != (imagetag.Claim{}) && !claim.Registry
		canBePulled := claim.Registry || pulled(image) && !renamed
		if !ok || canBePulled {
			continue
		}
		image.Names = made[image.Descriptor.Digest].Names // the tags that were found for it so far
		if isTag && !slices.Contains(image.Names, name) {
			image.Names = append(image.Names, name)
		}
		made[image.Descriptor.Digest] = image
	}
	return slices.SortedFunc(maps.Values(made), func(a, b wire.Image) int {
		return strings.Compare(string(a.Descriptor.Digest), string(b.Descriptor.Digest))
	})
}
