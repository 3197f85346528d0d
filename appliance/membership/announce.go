package membership

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/membership/address"
	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/pki/join"
	"skep/store/errkind"
	"skep/store/pace"
)

// retryAnnouncer is the least time between two handshakes with one announcer.
const retryAnnouncer = 10 * time.Second

// listenUDP opens a UDP port at the address of the control port.
func (s *clusterSession) listenUDP(ctx context.Context, port uint16) (*net.UDPConn, error) {
	at, err := s.chooser().Current(ctx, s.cfg.Keys.State())
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Listen.Addr(), port)))
}

// followAnnouncements listens while the node has lost its managers.
func (s *clusterSession) followAnnouncements(ctx context.Context) {
	tried := map[netip.AddrPort]time.Time{}
	for connected := time.Now(); pace.Pause(ctx, managerrole.AnnouncePeriod) == nil; {
		if s.agent.Connected() {
			connected = time.Now()
		}
		if time.Since(connected) < managerrole.LostAfter {
			continue
		}
		maps.DeleteFunc(tried, func(_ netip.AddrPort, at time.Time) bool { return time.Since(at) > retryAnnouncer })
		addr, err := s.awaitAnnouncement(ctx, tried)
		if addr.IsValid() {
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
	conn, err := s.listenUDP(ctx, address.DefaultPort)
	if err != nil {
		return netip.AddrPort{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for text := make([]byte, 128); ctx.Err() == nil && !s.agent.Connected(); {
		_ = conn.SetReadDeadline(time.Now().Add(managerrole.AnnouncePeriod))
		n, from, err := conn.ReadFromUDPAddrPort(text)
		if err != nil {
			continue
		}
		port, ok := managerrole.AnnouncePort(string(text[:n]), s.cluster, s.currentIdentity().Epoch)
		addr := netip.AddrPortFrom(from.Addr().Unmap(), port)
		if ok && time.Since(tried[addr]) > retryAnnouncer && addr.String() != s.cfg.Keys.State().Advertise {
			return addr, nil
		}
	}
	return netip.AddrPort{}, nil
}

// tryManager makes the agent connect to addr first, if a manager of the swarm is there.
func (s *clusterSession) tryManager(ctx context.Context, addr string) error {
	n, err := s.currentIdentity().Identify(ctx, addr)
	if err != nil || n.ID == s.node {
		return err
	}
	s.peers.learn(n.ID, addr)
	s.peers.Answered(wire.Peer{NodeID: n.ID, Addr: addr}, ipOf(addr))
	pace.Signal(s.survey.news)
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
		if err = s.tryManager(ctx, address.WithPort(addr)); err == nil {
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
