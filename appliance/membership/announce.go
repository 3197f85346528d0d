package membership

import (
	"context"
	"maps"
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

// followAnnouncements listens while the node has lost its managers.
func (v *survey) followAnnouncements(ctx context.Context) {
	tried := map[netip.AddrPort]time.Time{}
	for connected := time.Now(); pace.Pause(ctx, managerrole.AnnouncePeriod) == nil; {
		if v.agent.Connected() {
			connected = time.Now()
		}
		if time.Since(connected) < managerrole.LostAfter {
			continue
		}
		maps.DeleteFunc(tried, func(_ netip.AddrPort, at time.Time) bool { return time.Since(at) > retryAnnouncer })
		addr, err := v.awaitAnnouncement(ctx, tried)
		if addr.IsValid() {
			tried[addr] = time.Now()
			err = v.tryManager(ctx, addr.String())
		}
		if err != nil {
			v.logger.DebugContext(ctx, "could not connect to a manager that announced its address", "err", err)
		}
	}
}

// awaitAnnouncement returns the address of a manager that claims this epoch or a later one, and was not
// tried lately. It returns none when the node has a session again, or ctx ends.
func (v *survey) awaitAnnouncement(ctx context.Context, tried map[netip.AddrPort]time.Time) (netip.AddrPort, error) {
	conn, err := v.addressing.listenUDP(ctx, address.DefaultPort)
	if err != nil {
		return netip.AddrPort{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for text := make([]byte, 128); ctx.Err() == nil && !v.agent.Connected(); {
		_ = conn.SetReadDeadline(time.Now().Add(managerrole.AnnouncePeriod))
		n, from, err := conn.ReadFromUDPAddrPort(text)
		if err != nil {
			continue
		}
		port, ok := managerrole.AnnouncePort(string(text[:n]), v.credentials.current().Cluster, v.credentials.current().Epoch)
		addr := netip.AddrPortFrom(from.Addr().Unmap(), port)
		if ok && time.Since(tried[addr]) > retryAnnouncer && addr.String() != v.keys.State().Advertise {
			return addr, nil
		}
	}
	return netip.AddrPort{}, nil
}

// tryManager makes the agent connect to addr first, if a manager of the swarm is there.
func (v *survey) tryManager(ctx context.Context, addr string) error {
	n, err := v.credentials.current().Identify(ctx, addr)
	if err != nil || n.ID == v.node {
		return err
	}
	v.peers.learn(n.ID, addr)
	v.peers.Answered(wire.Peer{NodeID: n.ID, Addr: addr}, ipOf(addr))
	pace.Signal(v.news)
	if v.peers.prefer(wire.Peer{NodeID: n.ID, Addr: addr}) {
		v.logger.InfoContext(ctx, "found a manager", "node", n.ID, "addr", addr)
		v.agent.ReconnectNow()
	}
	return nil
}

// mayRejoin reports whether this is a worker without a session, and the token names the
// root of its own swarm.
func (s *clusterSession) mayRejoin(text string) bool {
	token, err := join.Parse(text)
	if err != nil || s.credentials.isManager() || s.agent.Connected() || s.trouble() != nil {
		return false
	}
	for _, root := range s.credentials.current().Roots {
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
		if err = s.survey.tryManager(ctx, address.WithPort(addr)); err == nil {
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
