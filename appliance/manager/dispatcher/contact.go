package dispatcher

import (
	"context"

	"skep/net/presence"
)

// Contact reports whether a node has a session, and whether gossip suspects it. The session of a machine
// that has lost power lasts until the node is down.
func (d *Dispatcher) Contact(node string) (session, suspected bool) {
	_, session = d.Generation(node)
	return session, d.suspects.is(node)
}

// Away reports whether a node's machine answers in place of its process: by its keeper, or by refusing a
// connection to gossip's port. It returns within a second.
func (d *Dispatcher) Away(ctx context.Context, node string) bool {
	q, ok := question(d.cfg.Store.Snapshot(), node)
	if !ok || d.cfg.Ask == nil {
		return false
	}
	q.NoKeeper = true // a node without containers has none
	a := d.cfg.Ask(ctx, []presence.Question{q})[node]
	return a.Running || a.Perhaps
}
