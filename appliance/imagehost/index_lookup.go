package imagehost

import (
	"maps"
	"slices"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/appliance/wire"
	"skep/exec/imagetag"
)

// Lookup returns the image with a name. If a tag means different images on different nodes,
// those that a manager vouches for come first, then the one that got the tag last, then the
// one that more nodes have, then the smaller digest. The annotations have the tag's claim.
//
// vouched says that a manager has the image under this name and not as a copy, or that the name
// has a digest. A compromised worker can give any tag to any image, so callers must prefer a
// registry to a tag that is not vouched for.
func (d *Index) Lookup(name string) (image wire.Image, vouched, ok bool) {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return wire.Image{}, false, false
	}
	var tag string
	if t, tagged := reference.TagNameOnly(named).(reference.Tagged); tagged {
		tag = named.Name() + ":" + t.Tag()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if pinned, is := named.(reference.Digested); is {
		image, ok = d.imageLocked(tag, d.candidateLocked(tag, pinned.Digest()))
		return image, ok, ok
	}
	var best candidate
	for id := range d.names[tag] {
		if c := d.candidateLocked(tag, id); best.id == "" || c.before(best) {
			best = c
		}
	}
	image, ok = d.imageLocked(tag, best)
	return image, best.vouched, ok
}

// candidate is an image that a tag may mean.
type candidate struct {
	id      digest.Digest
	nodes   int
	vouched bool
	claim   imagetag.Claim
}

func (c candidate) before(o candidate) bool {
	switch {
	case c.vouched != o.vouched:
		return c.vouched
	case !c.claim.At.Equal(o.claim.At):
		return c.claim.At.After(o.claim.At)
	case c.nodes != o.nodes:
		return c.nodes > o.nodes
	}
	return c.id < o.id
}

// candidateLocked returns an image with the best claim that a node has to the tag.
func (d *Index) candidateLocked(tag string, id digest.Digest) candidate {
	best, claimed := candidate{id: id, nodes: d.names[tag][id]}, false
	for node := range d.holders[id] {
		image := d.nodes[node].images[id]
		if !slices.Contains(image.Names, tag) {
			continue
		}
		c := candidate{id: id, nodes: best.nodes, claim: imagetag.Parse(image.Descriptor.Annotations[tag])}
		c.vouched = !c.claim.Copy && d.cfg.Manager(node)
		if !claimed || c.before(best) {
			best, claimed = c, true
		}
	}
	return best
}

// imageLocked returns an image as the first manager that has it describes it, or else the
// first node. It counts as pulled only if no node has it from elsewhere.
func (d *Index) imageLocked(tag string, c candidate) (wire.Image, bool) {
	nodes := slices.Sorted(maps.Keys(d.holders[c.id]))
	if len(nodes) == 0 {
		return wire.Image{}, false
	}
	image := d.nodes[nodes[max(0, slices.IndexFunc(nodes, d.cfg.Manager))]].images[c.id]
	image.Descriptor.Annotations = map[string]string{}
	if c.claim != (imagetag.Claim{}) {
		image.Descriptor.Annotations[tag] = c.claim.String()
	}
	if !slices.ContainsFunc(nodes, func(node string) bool { return !pulled(d.nodes[node].images[c.id]) }) {
		image.Descriptor.Annotations[imagetag.InRegistry] = "true"
	}
	return image, true
}

func pulled(i wire.Image) bool { return i.Descriptor.Annotations[imagetag.InRegistry] != "" }
