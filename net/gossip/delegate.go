package gossip

import (
	"bytes"
	"fmt"
	"net/netip"
	"sync"

	"github.com/hashicorp/memberlist"
)

const (
	bootSize    = 16
	versionSize = 64
)

// delegate receives memberlist's callbacks, and ignores those about nodes that are not
// listed.
type delegate struct {
	gossip *Gossip
	peers  func() *peers
	node   string
	port   uint16

	mu    sync.Mutex
	boots map[string]*boots // guarded by mu; by node
}

// boots are the last two runs of a node.
type boots struct {
	now, before []byte
	reported    bool
}

// checkListed returns an error if a node is not listed at its address.
func (d *delegate) checkListed(n *memberlist.Node) error {
	addr, ok := d.peers().addr[n.Name]
	if !ok {
		return fmt.Errorf("node %q is not a known member of the swarm", n.Name)
	}
	if said, _ := netip.AddrFromSlice(n.Addr); said.Unmap() != addr || n.Port != d.port {
		return fmt.Errorf("node %q does not have the address %s", n.Name, n.Address())
	}
	return nil
}

// NotifyAlive refuses nodes that are not listed.
func (d *delegate) NotifyAlive(n *memberlist.Node) error { return d.checkListed(n) }

// NotifyMerge refuses a list in which this node has another address. NotifyAlive
// checks the other nodes.
func (d *delegate) NotifyMerge(all []*memberlist.Node) error {
	for _, n := range all {
		if n.Name == d.node && d.checkListed(n) != nil {
			return fmt.Errorf("another node lists this node with a wrong address: this node does not have the address %s", n.Address())
		}
	}
	return nil
}

// NotifyJoin is called when a node becomes alive.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	d.noteBoot(n)
	d.setAlive(n, true)
	d.seen(n)
}

// NotifyLeave is called when a node has left or is declared dead.
func (d *delegate) NotifyLeave(n *memberlist.Node) { d.setAlive(n, false) }

// NotifyUpdate is called when a node has restarted before anybody noticed.
func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	d.noteBoot(n)
	d.seen(n)
}

func (d *delegate) seen(n *memberlist.Node) {
	if seen := d.gossip.cfg.Seen; seen != nil && n.Name != d.node {
		seen(n.Name)
	}
}

func (d *delegate) setAlive(n *memberlist.Node, alive bool) {
	if n.Name != d.node && d.checkListed(n) == nil {
		d.gossip.cfg.Logger.Debug("gossip reported a change in a node's state", "node", n.Name, "alive", alive)
		d.gossip.setAlive(n.Name, alive)
	}
}

// noteBoot notes the current run of a node. If an earlier run comes back, two machines
// have the same identity: one is a copy of the other.
func (d *delegate) noteBoot(n *memberlist.Node) {
	if len(n.Meta) < bootSize || d.checkListed(n) != nil {
		return
	}
	d.gossip.mu.Lock()
	d.gossip.versions[n.Name] = string(n.Meta[bootSize:])
	d.gossip.mu.Unlock()
	boot := bytes.Clone(n.Meta[:bootSize])
	d.mu.Lock()
	defer d.mu.Unlock()
	b := d.boots[n.Name]
	if b == nil {
		b = &boots{}
		d.boots[n.Name] = b
	}
	if bytes.Equal(b.now, boot) {
		return
	}
	if bytes.Equal(b.before, boot) && !b.reported {
		b.reported = true
		d.gossip.cfg.Logger.Error("two nodes have the same identity: one is a copy of the other's data directory", "node", n.Name, "addr", n.Address())
	}
	b.now, b.before = boot, b.now
}

// NodeMeta returns the boot and the version of this node.
func (d *delegate) NodeMeta(limit int) []byte {
	meta := append(d.gossip.boot[:bootSize:bootSize], d.gossip.cfg.Version[:min(len(d.gossip.cfg.Version), versionSize)]...)
	return meta[:min(len(meta), limit)]
}

// NotifyMsg ignores messages, since no data is gossiped.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts returns nothing.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns nothing.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState ignores the state.
func (d *delegate) MergeRemoteState([]byte, bool) {}
