package dispatcher

import (
	"sync"

	"skep/appliance/wire"
	"skep/store/object"
)

// maxPacked limits the bytes of the encodings that a packer keeps.
const maxPacked = 2 << 20

// packer encodes a revision once for all nodes that run its tasks.
type packer struct {
	mu sync.Mutex
	// items has no stale entry, since a stored object never changes.
	items map[*object.Revision]wire.Item
	size  int
}

// pack is [wire.Pack]. The item's data must not be changed.
func (p *packer) pack(o object.Object) (wire.Item, error) {
	rev, ok := o.(*object.Revision)
	if !ok {
		return wire.Pack(o)
	}
	p.mu.Lock()
	i, ok := p.items[rev]
	p.mu.Unlock()
	if ok {
		return i, nil
	}
	i, err := wire.Pack(rev)
	if err == nil {
		p.keep(rev, i)
	}
	return i, err
}

func (p *packer) keep(rev *object.Revision, i wire.Item) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.items == nil || p.size+len(i.Data) > maxPacked {
		p.items, p.size = map[*object.Revision]wire.Item{}, 0
	}
	p.items[rev], p.size = i, p.size+len(i.Data)
}
