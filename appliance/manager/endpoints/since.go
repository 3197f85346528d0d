package endpoints

import (
	"maps"
	"slices"

	"skep/appliance/wire"
	"skep/store/object"
)

// Cursor is the position of one session in the [State].
type Cursor struct {
	// Format is the level of the node's program. The node is sent no fact that it could not decode.
	Format object.Format

	begun          bool
	version, acked uint64
	// hosts: the node was sent the hosts. They are many, and a node that is on no
	// network does not need them.
	hosts bool
	// networks are those that the node was sent, with their born versions.
	networks map[string]uint64
	// edge has the feeds of edgeFeeds that the node was sent.
	edge []*feed
}

// knows reports whether the node was sent the facts of a network.
func (c *Cursor) knows(b *State, network string) bool {
	o := b.networks[network]
	born, ok := c.networks[network]
	return ok && o != nil && o.born == born
}

// Since returns what changed since the cursor, in parts that fit frames, and moves the
// cursor on. It returns nil if there is nothing to send, and the complete set for a node
// that is too far behind.
func (b *State) Since(node string, c *Cursor) []*wire.Networks {
	want, edge := b.wanted(node), b.edgeFeeds(node, c.Format)
	needsHosts := len(want) > 0 || b.snap.WireGuard() && !b.unconnected[node]
	if c.begun && !needsHosts && len(c.networks)+len(edge)+len(c.edge) == 0 && !c.hosts {
		c.version = b.version // as for most nodes of a swarm without networks
		return nil
	}
	set := &wire.Networks{Complete: !c.begun || b.forgot(c, want) || c.outOfStep(edge), Version: b.version}
	if set.Complete {
		*c = Cursor{Format: c.Format, begun: true, acked: c.acked}
	}
	switch {
	case c.hosts:
		set.Items = slices.AppendSeq(set.Items, b.hosts.since(c.version))
	case needsHosts:
		set.Items, c.hosts = b.hosts.appendAll(set.Items), true
	}
	for id := range c.networks {
		if _, still := want[id]; !still || !c.knows(b, id) {
			set.Items = append(set.Items, gone(wire.NetworkItem{Network: &wire.Network{ID: id}}))
		}
	}
	networks := make(map[string]uint64, len(want))
	for id, o := range want {
		networks[id] = o.born
		if !c.knows(b, id) {
			set.Items = o.appendAll(append(set.Items, o.item))
			continue
		}
		if o.changed > c.version {
			set.Items = append(set.Items, o.item)
		}
		set.Items = slices.AppendSeq(set.Items, o.since(c.version))
	}
	set.Items = c.appendEdge(set.Items, edge)
	c.version, c.networks = b.version, networks
	if len(set.Items) == 0 && !set.Complete {
		return nil
	}
	return set.Parts()
}

// outOfStep reports whether the node has facts that only a complete set can take from it.
func (c *Cursor) outOfStep(edge []*feed) bool {
	keepsFeeds := len(edge) >= len(c.edge) && slices.Equal(edge[:len(c.edge)], c.edge)
	return !keepsFeeds || slices.ContainsFunc(c.edge, func(f *feed) bool { return c.version < f.base })
}

// appendEdge appends what the node lacks of the feeds.
func (c *Cursor) appendEdge(to []wire.NetworkItem, edge []*feed) []wire.NetworkItem {
	for i, f := range edge {
		if i < len(c.edge) {
			to = slices.AppendSeq(to, f.since(c.version))
		} else {
			to = f.appendAll(to)
		}
	}
	c.edge = edge
	return to
}

// wanted returns the networks that a node needs.
func (b *State) wanted(node string) map[string]*overlay {
	if len(b.on[node])+len(b.ingress) == 0 || b.unconnected[node] {
		return nil
	}
	want := make(map[string]*overlay, len(b.on[node])+len(b.ingress))
	add := func(id string) {
		if o := b.networks[id]; o != nil && o.known {
			want[id] = o
		}
	}
	for id := range b.on[node] {
		add(id)
	}
	for id := range b.ingress {
		add(id)
	}
	return want
}

// forgot reports whether a deletion was forgotten that the cursor has not passed.
func (b *State) forgot(c *Cursor, want map[string]*overlay) bool {
	if c.hosts && c.version < b.hosts.base {
		return true
	}
	for id, o := range want {
		if c.knows(b, id) && c.version < o.base {
			return true
		}
	}
	return false
}

// interested returns the nodes that need one of the networks and are not down.
func (b *State) interested(networks []string) []string {
	nodes := map[string]bool{}
	for _, id := range networks {
		if b.ingress[id] {
			return slices.Collect(maps.Keys(b.up))
		}
		for node := range b.networks[id].nodes {
			if b.up[node] {
				nodes[node] = true
			}
		}
	}
	return slices.Collect(maps.Keys(nodes))
}
