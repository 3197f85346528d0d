package appliance

import (
	"context"

	"skep/appliance/volumehost/leasekeeper"
	"skep/net/gossip"
	"skep/net/lease"
)

// leases returns the directory with the node's leases. A volume that can fail over has a lease, which stops its
// tasks when their node is cut off from the swarm (net/lease).
func (m *machine) leases() lease.Dir { return lease.In(m.dir.Join("run")) }

// leaveSwarm is called when the node leaves its swarm. It takes the containers out of the
// swarm, and ends the node's leases, which belong to that swarm.
func (w *workloads) leaveSwarm(ctx context.Context) {
	w.containers.LeaveSwarm(ctx)
	if err := w.machine.leases().Clear(); err != nil {
		w.logger.WarnContext(ctx, "could not release this node's volume leases", "err", err)
	}
}

// closedToWriters says whether nothing may begin to write to a swarm volume.
func (w *workloads) closedToWriters(id string) bool {
	return w.machine.leases().Lapsed(id) || w.volumeHost != nil && w.volumeHost.ShutsDown()
}

// announceEnd tells the other side of each lease that this machine is ending. It needs
// the data directory, but no keys.
func (m *machine) announceEnd(ctx context.Context, handOver func()) {
	news, err := m.leases().NoteShutdown()
	if err != nil {
		m.logger.WarnContext(ctx, "could not record the shutdown in the volume leases", "err", err)
	}
	handOver()
	if !news {
		return
	}
	// The keeper may be of an earlier version. This is long enough for three datagrams, of which one has to arrive.
	sending, cancel := context.WithTimeout(ctx, 3*lease.Interval)
	defer cancel()
	_ = lease.NewWarden(m.leases()).Run(sending, gossip.Port, tunnelOf(m.dir)) // it ends only with an error
}

// announceStop is called when a signal has stopped the node, for the case that its machine is powered off next. The
// node's parts must have ended: the leader would answer the notice of a running node with a new term.
func (m *machine) announceStop(ctx context.Context) {
	if m.dir == nil {
		return // another process may have the data directory
	}
	if err := leasekeeper.AnnounceStop(ctx, m.dir.Join("run")); err != nil {
		m.logger.WarnContext(ctx, "could not record in the volume leases that the node is stopping", "err", err)
	}
}
