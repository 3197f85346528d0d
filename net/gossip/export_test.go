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

// PacketConn is a UDP socket of a network.
type PacketConn = packetConn

// SetNetwork replaces the kernel's network. It must be called before Run.
func (g *Gossip) SetNetwork(n network) { g.network = n }
