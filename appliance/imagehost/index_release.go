package imagehost

import (
	"maps"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
)

// releaseTime is how long a node's image does not count after its release. The node removes it
// within seconds, or not at all. A new leader waits as long: it does not know the releases of
// the one before.
const releaseTime = 5 * time.Minute

// replica is one node's copy of an image.
type replica struct {
	node  string
	image digest.Digest
}

// Release reports whether a node may remove an image that cannot be pulled again: another node
// has it, with these tags, and has not been allowed the same.
func (d *Index) Release(node string, image digest.Digest, tags []string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	copied := now.Sub(d.began) >= releaseTime && d.copiedLocked(node, image, tags, now)
	if copied {
		d.leaving[replica{node, image}] = now
	}
	return copied
}

// Copied reports what [Index.Release] would once the index is no longer young, and changes nothing.
func (d *Index) Copied(node string, image digest.Digest, tags []string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.copiedLocked(node, image, tags, now)
}

// young reports whether the leader is too new to release a copy.
func (d *Index) young(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Sub(d.began) < releaseTime
}

func (d *Index) copiedLocked(node string, image digest.Digest, tags []string, now time.Time) bool {
	maps.DeleteFunc(d.leaving, func(_ replica, at time.Time) bool { return now.Sub(at) > releaseTime })
	if _, holds := d.holders[image][node]; !holds {
		return false
	}
	for other := range d.holders[image] {
		if _, leaves := d.leaving[replica{other, image}]; other != node && !leaves && replaces(d.nodes[other].images[image], tags) {
			return true
		}
	}
	return false
}

// replaces reports whether a copy is complete and stays. A node removes a pulled image without
// asking for its release, and keeps only one platform of an index.
func replaces(i wire.Image, tags []string) bool {
	single := i.Descriptor.MediaType == ocispec.MediaTypeImageManifest || len(i.Platforms) == 1
	return single && !pulled(i) && !slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(i.Names, tag) })
}
