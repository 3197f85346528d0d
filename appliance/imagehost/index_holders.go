package imagehost

import (
	"slices"

	"github.com/distribution/reference"

	"skep/exec/imagetag"
)

// holding says where the image of a service is.
type holding struct {
	// nodes have it, and a session. They are sorted.
	nodes []string
	// inRegistry is set if it was pulled or pushed under this name.
	inRegistry bool
	// pinned is the name with its present digest, if the service names a tag that was made in the swarm.
	pinned string
}

// HoldersOf returns the nodes with a session that have the image of a service, in order, and whether it was pulled or
// pushed under that name.
func (d *Index) HoldersOf(ref string) (nodes []string, inRegistry bool) {
	h := d.holding(ref)
	return h.nodes, h.inRegistry
}

func (d *Index) holding(ref string) (h holding) {
	image, _, ok := d.Lookup(ref)
	if !ok {
		return h
	}
	named, _ := reference.ParseNormalizedNamed(ref) // as Lookup has done
	var tag string
	if t, tagged := reference.TagNameOnly(named).(reference.Tagged); tagged {
		tag = named.Name() + ":" + t.Tag()
	}
	claim, id := imagetag.Parse(image.Descriptor.Annotations[tag]), image.Descriptor.Digest
	h.inRegistry = claim.Registry || pulled(image) && claim == imagetag.Claim{}
	if _, pinned := named.(reference.Digested); pinned {
		h.nodes = d.Holders(id)
		return h
	}
	if !h.inRegistry {
		h.pinned = tag + "@" + id.String()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for other := range d.names[tag] {
		for node := range d.holders[other] {
			// Without its registry a task runs any earlier pull of a tag. An earlier build is another program.
			if (other == id || h.inRegistry) && slices.Contains(d.nodes[node].images[other].Names, tag) {
				h.nodes = append(h.nodes, node)
			}
		}
	}
	slices.Sort(h.nodes)
	return h
}
