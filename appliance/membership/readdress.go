package membership

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"

	"skep/appliance/membership/address"
	"skep/pki/identity"
	"skep/store/errkind"
	"skep/store/pace"
)

// LackedAddress is an address that the node advertises and its machine does not have.
type LackedAddress struct {
	// Instead is the address that has taken the place of Advertised. Other is any that the machine has.
	Advertised, Instead, Other netip.Addr
	// Card is the card that had it, if one is known to.
	Card string
	// Fixed is set if the user has given the address itself, and InFile if the node file names it or its card.
	Fixed, InFile bool
}

// LackedAddress returns false if the machine has the addresses that the node advertises.
func (m *Membership) LackedAddress() (LackedAddress, bool) {
	st, cards := m.cfg.Keys.State(), m.chooser().Cards
	links, err := m.cfg.Links()
	at, parseErr := netip.ParseAddrPort(st.Advertise)
	if m.session.Load() == nil || err != nil || parseErr != nil {
		return LackedAddress{}, false
	}
	own := at.Addr()
	if data := cards.DataPath; hasAddress(links, own) {
		isSeparate := data.Name != "" && data != cards.Advertise
		return LackedAddress{Advertised: data.Addr, Card: data.Name}, isSeparate && !hasAddress(links, data.Addr)
	}
	requested, _, _ := address.SplitPort(cmp.Or(m.cfg.File.Advertise, st.AdvertiseAs))
	a := LackedAddress{Advertised: own, Card: cards.Advertise.Name, Fixed: requested == own.String(), InFile: m.cfg.File.Advertise != ""}
	a.Other, _ = address.OnlyOf(links) // of several it is the first
	if next := cards.Advertise.Successor(own, links); next != own {
		a.Instead = next
	}
	aboutToFollow := a.Instead.IsValid() && !a.Fixed
	return a, !aboutToFollow
}

func hasAddress(links []address.Link, addr netip.Addr) bool {
	return addr.IsLoopback() || slices.ContainsFunc(links, func(l address.Link) bool { return slices.Contains(l.Addrs, addr) })
}

// Readdress gives the node another address to advertise, unless that is empty, and tells it where
// managers are. The node keeps its identity and its tasks.
func (m *Membership) Readdress(ctx context.Context, advertise string, managers []string) error {
	s := m.session.Load()
	if s != nil && advertise != "" {
		if err := m.advertiseAs(ctx, advertise); err != nil {
			return err
		}
		s.finish(errMoved)
		for was := s; (s == nil || s == was) && m.isMember(); s = m.session.Load() {
			if err := pace.Pause(ctx, minRetry); err != nil {
				return err
			}
		}
	}
	if s == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not part of a swarm")
	}
	for _, addr := range managers {
		bounded, cancel := context.WithTimeout(ctx, answerTimeout)
		err := s.survey.tryManager(bounded, address.WithPort(addr))
		cancel()
		if err != nil {
			return errkind.Errorf(errdefs.ErrUnavailable, "no manager of this swarm responds at %s: %v", addr, err)
		}
	}
	return nil
}

// advertiseAs replaces what was given as --advertise-addr. The
// addresses of the control port and the data path follow if they were the advertised one.
func (ad *addressing) advertiseAs(ctx context.Context, text string) error {
	if ad.file.Advertise != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "the node file sets this node's address: change swarm.advertise with 'skep node-file edit'")
	}
	old, err := ad.current(ctx)
	if err != nil {
		return err
	}
	links, err := ad.links()
	if err != nil {
		return err
	}
	next, err := address.ResolveAdvertise(text, old.Listen, links)
	if err != nil {
		return err
	}
	host, _, _ := address.SplitPort(text) // it was resolved
	return ad.keys.Update(func(st *identity.State) error {
		st.AdvertiseAs, st.Advertise = text, next.String()
		if at, port, err := address.SplitPort(st.ListenAs); err == nil && at == old.Advertise.Addr().String() {
			st.ListenAs = net.JoinHostPort(host, strconv.Itoa(int(port)))
		}
		if st.DataPathAs == old.Advertise.Addr().String() {
			st.DataPathAs = host
		}
		return nil
	})
}
