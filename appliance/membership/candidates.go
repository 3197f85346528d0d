package membership

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"

	"skep/admin/config"
	"skep/appliance/membership/address"
	"skep/store"
	"skep/store/tunnel"
)

// A manager behind its provider's NAT does not know its public address. But the swarm often does: users connect there,
// or another node has joined there. Such an address is a candidate. Which manager has it, if any, is not known until
// one shows its certificate there. Only a node that misses a manager tries candidates.

// maxCandidates limits each list of candidates.
const maxCandidates = 16

// candidates returns those that this manager knows, as host:port.
func (r *reports) candidates(snap *store.Snapshot) (all []string) {
	var hosts, ports []string
	if c := snap.Cluster(); c != nil && c.Access != nil {
		hosts = slices.Clone(c.Access.Hosts)
	}
	for n := range snap.Managers() {
		report, _ := r.machines.get(n.ID)
		hosts = config.Union(hosts, report.Hosts...)
		if _, port, err := net.SplitHostPort(r.resolve(n.ID)); err == nil {
			ports = config.Union(ports, port)
		}
	}
	for _, port := range ports {
		for _, host := range hosts {
			all = append(all, net.JoinHostPort(host, port))
		}
	}
	return config.Union(firstOf(all, maxCandidates), r.machines.reachedByNodes()...)
}

// addressesToJoin returns where a machine may find the leader if it does not reach the advertised address.
func (r *reports) addressesToJoin(leader string) []string {
	all := r.machines.addresses(leader)
	if h, err := r.manager(); err == nil {
		all = config.Union(all, r.candidates(h.Member.Snapshot())...)
	}
	return all
}

// noteReached keeps the newest addresses at which nodes reach managers. It takes only public ones, so that a worker
// cannot send the others to machines in their private networks. The caller holds mu.
func (b *machines) noteReached(all []netip.AddrPort) {
	for _, a := range all {
		if tunnel.IsPublic(a.Addr()) {
			b.reached = firstOf(config.Union([]string{a.String()}, b.reached...), maxCandidates)
		}
	}
}

func (b *machines) reachedByNodes() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.reached)
}

// identify learns those of some addresses at which a manager answers.
func (v *survey) identify(ctx context.Context, addrs []string) {
	var calls sync.WaitGroup
	for _, addr := range address.Expand(ctx, addrs) {
		calls.Go(func() {
			if n, err := v.credentials.current().Identify(ctx, addr); err == nil {
				v.peers.learn(n.ID, addr)
			}
		})
	}
	calls.Wait()
}

// firstOf returns a copy of at most n elements.
func firstOf[T any](all []T, n int) []T { return slices.Clone(all[:min(len(all), n)]) }
