package gossip

// Alive returns the IDs of the nodes that seem to be alive, this one too, sorted.
// There are none while the node does not gossip.
func (g *Gossip) Alive() []string {
	p := g.running.Load()
	if p == nil {
		return nil
	}
	return p.alive()
}
