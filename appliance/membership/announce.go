package membership

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/pki/join"
	"skep/store/errkind"
	"skep/store/pace"
)

// After a recovery or new leases, the managers may have addresses that no node knows. So a manager
// sends a datagram to the nodes that it misses and to its link, and a node that has lost its
// managers listens for one. The datagram proves nothing: the node uses its source
// address only if a manager's certificate of its own swarm is shown there.

const (
	// announcement is the text of the datagram: the swarm's ID, its epoch, the control port.
	announcement   = "skep-manager %s %d %d\n"
	announcePeriod = time.Second
	// announceRate limits the announcements a second: a new leader misses all nodes.
	announceRate = 1000
	// lostAfter is how long a worker has no session before it listens: longer than an
	// election.
	lostAfter = 5 * time.Second
	// broadcastRounds is how many announcements there are for one to the whole link.
	broadcastRounds = 2
	// retryAnnouncer is the least time between two handshakes with one announcer.
	retryAnnouncer = 10 * time.Second
	// foundTime is how long a node with a session prefers found addresses to those of the swarm.
	foundTime = 30 * time.Second
)

// listenUDP opens a UDP port at the address of the control port.
func (s *clusterSession) listenUDP(ctx context.Context, port uint16) (*net.UDPConn, error) {
	at, err := s.currentAddresses(ctx, s.cfg.Keys.State())
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.listen.Addr(), port)))
}

// announce runs on every manager.
func (h *managerRole) announce(ctx context.Context) {
	own, err := netip.ParseAddrPort(h.advertise)
	if err != nil {
		return
	}
	conn, err := h.listenUDP(ctx, 0)
	if err != nil {
		h.cfg.Logger.WarnContext(ctx, "could not announce this manager to missing nodes", "err", err)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	text := fmt.Appendf(nil, announcement, h.cluster, h.currentIdentity().Epoch, own.Port())
	led := time.Now()
	for round, pause := 0, announcePeriod; pace.Pause(ctx, pause) == nil; round++ {
		if h.member.Leader() != "" {
			led = time.Now()
		}
		missing := h.missing(time.Since(led) > lostAfter)
		for to := range missing {
			_, _ = conn.WriteToUDPAddrPort(text, netip.AddrPortFrom(to, defaultPort)) // the node may be gone
		}
		if len(missing) > 0 && round%broadcastRounds == 0 {
			broadcast(own.Addr(), text)
		}
		pause = max(announcePeriod, time.Duration(len(missing))*time.Second/announceRate)
	}
}

// missing returns the last addresses of the nodes that this manager misses: as the leader those that
// are not ready, and when it has lost its leader the other managers.
func (h *managerRole) missing(lost bool) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	switch {
	case lost:
		for _, p := range h.peers.inOrder() {
			if at, err := netip.ParseAddrPort(p.Addr); err == nil && p.NodeID != h.node {
				all[at.Addr()] = true
			}
		}
	case h.member.Leading():
		for n := range h.member.Snapshot().Nodes.All() {
			if n.Status.State != swarm.NodeStateReady && n.ID != h.node {
				last, _ := netip.ParseAddr(n.Status.Addr)
				all[last], all[n.DataAddr()] = true, true
			}
		}
	}
	return all
}

// broadcast sends a datagram to the link on which the machine has an address of IPv4.
func broadcast(from netip.Addr, text []byte) {
	if !from.Is4() || from.IsLoopback() {
		return
	}
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		return // the address is a router's
	}
	defer conn.Close()
	_, _ = conn.WriteToUDP(text, &net.UDPAddr{IP: net.IPv4bcast, Port: defaultPort}) // not every link can
}

// followAnnouncements listens while the node has lost its managers.
func (s *clusterSession) followAnnouncements(ctx context.Context) {
	tried := map[netip.AddrPort]time.Time{}
	for connected, lost := time.Now(), time.Now(); pace.Pause(ctx, announcePeriod) == nil; {
		if s.agent.Connected() {
			connected = time.Now()
		} else {
			lost = time.Now()
		}
		if time.Since(lost) > foundTime {
			s.peers.forgetFound()
		}
		if time.Since(connected) < lostAfter {
			continue
		}
		maps.DeleteFunc(tried, func(_ netip.AddrPort, at time.Time) bool { return time.Since(at) > retryAnnouncer })
		addr, err := s.awaitAnnouncement(ctx, tried)
		if lost = time.Now(); addr.IsValid() {
			tried[addr] = time.Now()
			err = s.tryManager(ctx, addr.String())
		}
		if err != nil {
			s.cfg.Logger.DebugContext(ctx, "could not follow a manager's announcement", "err", err)
		}
	}
}

// awaitAnnouncement returns the address of a manager that claims this epoch or a later one, and was not
// tried lately. It returns none when the node has a session again, or ctx ends.
func (s *clusterSession) awaitAnnouncement(ctx context.Context, tried map[netip.AddrPort]time.Time) (netip.AddrPort, error) {
	conn, err := s.listenUDP(ctx, defaultPort)
	if err != nil {
		return netip.AddrPort{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for text := make([]byte, 128); ctx.Err() == nil && !s.agent.Connected(); {
		_ = conn.SetReadDeadline(time.Now().Add(announcePeriod))
		n, from, failed := conn.ReadFromUDPAddrPort(text)
		if failed != nil {
			continue
		}
		port, ok := announcedPort(string(text[:n]), s.cluster, s.currentIdentity().Epoch)
		addr := netip.AddrPortFrom(from.Addr().Unmap(), port)
		if ok && time.Since(tried[addr]) > retryAnnouncer && addr.String() != s.cfg.Keys.State().Advertise {
			return addr, nil
		}
	}
	return netip.AddrPort{}, nil
}

// announcedPort returns the port of an announcement that is of this swarm and no earlier epoch.
func announcedPort(text, cluster string, epoch uint64) (port uint16, ok bool) {
	var theirCluster string
	var theirEpoch uint64
	_, err := fmt.Sscanf(text, announcement, &theirCluster, &theirEpoch, &port)
	return port, err == nil && theirCluster == cluster && theirEpoch >= epoch
}

// tryManager makes the agent connect to addr first, if a manager of the swarm is there.
func (s *clusterSession) tryManager(ctx context.Context, addr string) error {
	n, err := s.currentIdentity().Identify(ctx, addr)
	if err != nil || n.ID == s.node {
		return err
	}
	s.peers.find(wire.Peer{NodeID: n.ID, Addr: addr})
	if s.peers.prefer(wire.Peer{NodeID: n.ID, Addr: addr}) {
		s.cfg.Logger.InfoContext(ctx, "found a manager", "node", n.ID, "addr", addr)
		s.agent.ReconnectNow()
	}
	return nil
}

// mayRejoin reports whether this is a worker without a session, and the token names the
// root of its own swarm.
func (s *clusterSession) mayRejoin(text string) bool {
	token, err := join.Parse(text)
	if err != nil || s.isManager() || s.agent.Connected() || s.trouble() != nil {
		return false
	}
	for _, root := range s.currentIdentity().Roots {
		if token.Trusts(root.Raw) {
			return true
		}
	}
	return false
}

// rejoin is docker swarm join for a worker that no announcement reaches. It keeps its ID
// and its tasks.
func (s *clusterSession) rejoin(ctx context.Context, managers []string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, joinWait)
	defer cancel()
	for _, addr := range managers {
		if err = s.tryManager(ctx, withPort(addr)); err == nil {
			break
		}
	}
	for err == nil && !s.agent.Connected() {
		if err = s.trouble(); err == nil {
			err = pace.Pause(ctx, minRetry)
		}
	}
	if err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, `This node is already part of a swarm, and could not reconnect to it: %v. Use "docker swarm leave" to join as a new node.`, err)
	}
	return nil
}
