package machine

import (
	"context"

	"skep/appliance/volumehost/leasekeeper"
	"skep/net/gossip"
	"skep/net/lease"
)

// Leases returns the directory with the node's leases. A volume that can fail over has a lease, which stops its
// tasks when their node is cut off from the swarm (net/lease).
func (m *Machine) Leases() lease.Dir { return lease.In(m.Dir.Join("run")) }

// AnnounceEnd tells the other side of each lease that this machine is ending. It needs
// the data directory, but no keys.
func (m *Machine) AnnounceEnd(ctx context.Context, handOver func()) {
	news, err := m.Leases().NoteShutdown()
	if err != nil {
		m.Logger.WarnContext(ctx, "could not record the shutdown in the volume leases", "err", err)
	}
	handOver()
	if !news {
		return
	}
	// The keeper may be of an earlier version. This is long enough for three datagrams, of which one has to arrive.
	sending, cancel := context.WithTimeout(ctx, 3*lease.Interval)
	defer cancel()
	_ = lease.NewWarden(m.Leases()).Run(sending, gossip.Port, m.Tunnel()) // it ends only with an error
}

// AnnounceStop is called when a signal has stopped the node, for the case that its machine is powered off next. The
// node's parts must have ended: the leader would answer the notice of a running node with a new term.
func (m *Machine) AnnounceStop(ctx context.Context) {
	if m.Dir == nil {
		return // another process may have the data directory
	}
	if err := leasekeeper.AnnounceStop(ctx, m.Dir.Join("run")); err != nil {
		m.Logger.WarnContext(ctx, "could not record in the volume leases that the node is stopping", "err", err)
	}
}
