package membership

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"skep/pki/identity"
	"skep/store/pace"
)

// errMoved ends a cluster session because the node has another address. The next one begins at once.
var errMoved = errors.New("the node has another address")

// addressLook is how often a node compares its address with the one that it advertises.
const addressLook = 5 * time.Second

// followAddress returns errMoved when the address to advertise is no longer the same.
func (s *clusterSession) followAddress(ctx context.Context) error {
	first, _ := s.currentAddresses(ctx, s.cfg.Keys.State()) // a manager reports the error
	s.keepAddress(ctx, first.advertise)
	if links, err := s.cfg.Links(); err == nil && hasAddress(links, first.advertise.Addr()) {
		s.hadAddress.Store(true)
	}
	for pace.Pause(ctx, addressLook) == nil {
		now, err := s.currentAddresses(ctx, s.cfg.Keys.State())
		if err != nil || now.advertise == first.advertise {
			continue
		}
		s.cfg.Logger.InfoContext(ctx, "following a new address", "addr", now.advertise)
		if s.keepAddress(ctx, now.advertise) {
			return errMoved
		}
	}
	return nil
}

// keepAddress stores the address that the node advertises, and reports whether that is done.
func (s *clusterSession) keepAddress(ctx context.Context, addr netip.AddrPort) bool {
	if !addr.IsValid() || addr.String() == s.cfg.Keys.State().Advertise {
		return true
	}
	err := s.cfg.Keys.Update(func(st *identity.State) error {
		st.Advertise = addr.String()
		return nil
	})
	if err != nil {
		s.cfg.Logger.WarnContext(ctx, "could not keep the new address", "err", err)
	}
	return err == nil
}

// successor returns the address that takes the place of was on a machine with several: was
// itself while the machine has it, or else the only one that shares its first 16 bits and
// the most after them.
func successor(was netip.Addr, links []Link) netip.Addr {
	var all []netip.Addr
	for _, l := range links {
		all = append(all, l.Addrs...)
	}
	for bits := was.BitLen(); bits >= 16; bits-- {
		near := slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !netip.PrefixFrom(was, bits).Contains(a) })
		if len(near) == 1 {
			return near[0]
		}
	}
	return was
}
