package managerrole

import (
	"context"
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/store/pace"
)

const (
	// announceRate limits the announcements a second: a new leader misses all nodes.
	announceRate = 1000
	// broadcastRounds is how many announcements there are for one to the whole link.
	broadcastRounds = 2
)

// announce runs on every manager.
func (h *Role) announce(ctx context.Context) {
	own, err := netip.ParseAddrPort(h.Advertise)
	if err != nil {
		return
	}
	conn, err := h.cfg.Session.ListenUDP(ctx, 0)
	if err != nil {
		h.cfg.Logger.WarnContext(ctx, "could not announce this manager's address to the nodes that are not connected", "err", err)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	text := Announcement(h.cfg.Cluster, h.cfg.Session.Identity().Epoch, own.Port())
	led := time.Now()
	for round, pause := 0, AnnouncePeriod; pace.Pause(ctx, pause) == nil; round++ {
		if h.Member.Leader() != "" {
			led = time.Now()
		}
		missing := h.missing(time.Since(led) > LostAfter)
		for to := range missing {
			_, _ = conn.WriteToUDPAddrPort(text, netip.AddrPortFrom(to, address.DefaultPort)) // the node may be gone
		}
		if len(missing) > 0 && round%broadcastRounds == 0 {
			Announce(own.Addr(), text)
		}
		pause = max(AnnouncePeriod, time.Duration(len(missing))*time.Second/announceRate)
	}
}

// missing returns the last addresses of the nodes that this manager misses: as the leader those that
// are not ready, and when it has lost its leader the other managers.
func (h *Role) missing(lost bool) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	switch {
	case lost:
		for _, p := range h.cfg.Session.ManagersToTry() {
			if at, err := netip.ParseAddrPort(p.Addr); err == nil && p.NodeID != h.NodeID {
				all[at.Addr()] = true
			}
		}
	case h.Member.Leading():
		for n := range h.Member.Snapshot().Nodes.All() {
			if n.Status.State != swarm.NodeStateReady && n.ID != h.NodeID {
				last, _ := netip.ParseAddr(n.Status.Addr)
				all[last], all[n.DataAddr()] = true, true
			}
		}
	}
	return all
}
