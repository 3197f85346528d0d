// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/link/linktest"
	"skep/store/needs"
)

func TestMain(m *testing.M) { linktest.Main(m) }

// rig is this machine and a peer on one cable, with a free address of their subnet.
type rig struct {
	t                  *testing.T
	peer               *linktest.Host
	card               Card
	own, other, floats netip.Addr
	session            atomic.Bool
}

func inBothFamilies(t *testing.T, test func(*rig)) {
	t.Helper()
	for _, family := range []string{"IPv4", "IPv6"} {
		t.Run(family, func(t *testing.T) {
			r := &rig{t: t, peer: linktest.NewHost(t)}
			r.own, r.other, r.floats = r.peer.Gateway, r.peer.Address, r.peer.Address.Next()
			if family == "IPv6" {
				r.own, r.other, r.floats = netip.MustParseAddr("fd77::1"), netip.MustParseAddr("fd77::2"), netip.MustParseAddr("fd77::3")
				r.must(addOwn("cable1", r.own))
				r.peer.Within(t, func() error { return addOwn("eth0", r.other) })
			}
			r.await("the cable is connected", func() bool {
				var err error
				r.card, err = r.cards().For(r.floats)
				return err == nil
			})
			test(r)
		})
	}
}

func addOwn(device string, a netip.Addr) error {
	l, err := netlink.LinkByName(device)
	if err != nil {
		return err
	}
	return netlink.AddrAdd(l, &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen()-8, a.BitLen())}, Flags: unix.IFA_F_NODAD})
}

func listAll() (Cards, error) { return ListCards(func(string) bool { return false }) }

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) await(what string, f func() bool) {
	r.t.Helper()
	for tick, end := time.Tick(10*time.Millisecond), time.Now().Add(30*time.Second); !f(); <-tick {
		if time.Now().After(end) {
			r.t.Fatal("not in time: ", what)
		}
	}
}

func (r *rig) cards() Cards {
	cards, err := listAll()
	r.must(err)
	return cards
}

func (r *rig) has() bool { return slices.Contains(r.cards().Floating(), r.floats) }

// run starts a process of the node.
func (r *rig) run() (h *Holder, stop func()) {
	h = New(Config{Cards: listAll, InSwarm: func() bool { return true }, HasSession: r.session.Load, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = h.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(stop)
	return h, stop
}

func (r *rig) hold() (h *Holder, stop func()) {
	r.session.Store(true)
	h, stop = r.run()
	h.Set(nil)
	h.Set(map[netip.Addr]uint64{r.floats: 1})
	r.await("the card has the address", r.has)
	return h, stop
}

// peerSegment opens the peer's side of the cable.
func (r *rig) peerSegment() (s *segment) {
	r.peer.Within(r.t, func() error {
		cards, err := listAll()
		if err == nil {
			s, err = openSegment(cards, r.floats)
		}
		return err
	})
	r.t.Cleanup(s.close)
	return s
}

// lifetime returns the seconds for which the kernel keeps the address.
func (r *rig) lifetime() int {
	all, err := link.List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	r.must(err)
	if i := slices.IndexFunc(all, link.IsFloating); i >= 0 {
		return all[i].ValidLft
	}
	return 0
}

func TestHolder_RedirectsNeighboursAndIsNoSource(t *testing.T) {
	needs.Modules(t)
	inBothFamilies(t, func(r *rig) {
		entry := &netlink.Neigh{IP: r.floats.AsSlice(), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 9}, State: netlink.NUD_STALE}
		entry.LinkIndex = r.peerSegment().card.Index
		r.peer.Within(r.t, func() error { return netlink.NeighSet(entry) })
		h, _ := r.hold()
		r.await("the peer's kernel has this card for the address", func() (found bool) {
			r.peer.Within(r.t, func() error {
				all, err := link.List(func() ([]netlink.Neigh, error) { return netlink.NeighList(entry.LinkIndex, netlink.FAMILY_ALL) })
				found = slices.ContainsFunc(all, func(n netlink.Neigh) bool { return n.IP.Equal(entry.IP) && slices.Equal(n.HardwareAddr, r.card.MAC) })
				return err
			})
			return found
		})
		// For IPv6, the floating address shares a longer prefix with the peer than the card's own.
		routes, err := netlink.RouteGet(r.other.AsSlice())
		if err != nil || !routes[0].Src.Equal(r.own.AsSlice()) {
			r.t.Errorf("the route to the peer is %v (%v), want it from %s", routes, err, r.own)
		}
		devices, err := link.Interfaces()
		if err != nil || slices.ContainsFunc(devices, func(i link.Interface) bool { return slices.Contains(i.Addresses, r.floats) }) {
			r.t.Errorf("the machine's own addresses: %v, %v", devices, err)
		}
		h.Set(nil)
		r.await("the address is removed", func() bool { return !r.has() })
	})
}

func TestHolder_RenewsWhatAnEarlierProcessHasLeft(t *testing.T) {
	needs.Modules(t)
	inBothFamilies(t, func(r *rig) {
		_, stop := r.hold()
		stop()
		r.must(r.card.add(r.floats)) // it may have expired on a machine that stood still
		r.await("the lifetime runs", func() bool { return r.lifetime() < 10 })
		r.session.Store(false)
		h, stop := r.run()
		r.await("the lifetime is renewed without a view", func() bool { return r.lifetime() == 10 })
		if stop(); !r.has() {
			r.t.Error("the address has ended with the process")
		}
		if r.must(h.Destroy()); r.has() {
			r.t.Error("the address is left after Destroy")
		}
	})
}

func TestHolder_LetsGoWithoutASessionWhenACardAnnounces(t *testing.T) {
	needs.Modules(t)
	inBothFamilies(t, func(r *rig) {
		r.hold()
		r.session.Store(false)
		s := r.peerSegment()
		r.await("the address is removed", func() bool {
			r.must(s.announce())
			return !r.has()
		})
	})
}

func TestHolder_LeavesAnAddressThatAnswersIfItsViewIsOld(t *testing.T) {
	needs.Slow(t)
	inBothFamilies(t, func(r *rig) {
		s := r.peerSegment()
		r.await("a probe finds the peer", func() bool {
			r.peer.Within(r.t, func() error { return s.card.add(r.floats) })
			mac, err := r.cards().Probe(r.t.Context(), r.floats)
			return err == nil && slices.Equal(mac, s.card.MAC)
		})
		h, _ := r.run()
		h.Set(map[netip.Addr]uint64{r.floats: 1})
		// Without an answer, it would take the address after three ticks.
		if mac, err := s.awaitClaim(r.t.Context(), 5*tickInterval); mac != nil || err != nil || r.has() {
			r.t.Errorf("the node has taken the address: %v, %v", mac, err)
		}
	})
}

func TestHolder_NeverTouchesAnOwnAddress(t *testing.T) {
	needs.Modules(t)
	inBothFamilies(t, func(r *rig) {
		h, _ := r.run()
		h.Set(map[netip.Addr]uint64{r.own: 1})
		r.await("the trouble is reported", func() bool { return strings.Contains(h.Troubles()[r.own], "own address on interface cable1") })
		h.Set(nil)
		r.await("the trouble has ended", func() bool { return len(h.Troubles()) == 0 })
		if c, err := r.cards().For(r.floats); err != nil || !slices.Contains(c.Own, r.own) {
			r.t.Errorf("the card is %+v (%v)", c, err)
		}
	})
}

func TestMeaningOf_IgnoresShortAndForeignPackets(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	for _, a := range []netip.Addr{netip.MustParseAddr("198.51.100.3"), netip.MustParseAddr("fd77::3")} {
		b := announcement(a, mac).payload
		if meaningOf(b, a) != claimed || meaningOf(b, a.Next()) != unrelated || meaningOf(probe(a, mac).payload, a) == claimed {
			t.Errorf("%s: an announcement or a probe is misread", a)
		}
		for n := range arpSize {
			if meaningOf(b[:n], a) != unrelated {
				t.Errorf("%s: %d bytes have a meaning", a, n)
			}
		}
	}
}
