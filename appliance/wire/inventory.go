package wire

import (
	"reflect"

	"github.com/opencontainers/go-digest"
)

// InventoryMessages returns the messages that bring a manager from the images before to
// the images now. The first message is complete if before is nil. Each fits in a frame.
func InventoryMessages(before, now map[digest.Digest]Image) []*ImageInventory {
	const room = MaxFrame - 4096
	part, size := &ImageInventory{Complete: before == nil}, 0
	var parts []*ImageInventory
	fit := func(n int) {
		if size+n > room {
			parts = append(parts, part)
			part, size = &ImageInventory{}, 0
		}
		size += n
	}
	for d, i := range now {
		n := i.size()
		if old, ok := before[d]; n > room || ok && reflect.DeepEqual(old, i) {
			continue
		}
		fit(n)
		part.Images = append(part.Images, i)
	}
	for d := range before {
		if _, ok := now[d]; !ok {
			fit(len(d) + 8)
			part.Gone = append(part.Gone, d)
		}
	}
	if part.Complete || size > 0 {
		parts = append(parts, part)
	}
	return parts
}

// size returns an upper bound of the image's size in a frame.
func (i Image) size() int {
	n := 512 + len(i.Descriptor.MediaType) + len(i.Descriptor.Digest)
	for _, name := range i.Names {
		n += len(name) + 8
	}
	for key, text := range i.Descriptor.Annotations {
		n += len(key) + len(text) + 16
	}
	for _, p := range i.Platforms {
		n += 128 + len(p.Architecture) + len(p.OS) + len(p.OSVersion) + len(p.Variant)
		for _, f := range p.OSFeatures {
			n += len(f) + 8
		}
	}
	return n
}
