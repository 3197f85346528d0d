package membership

import (
	"context"
	"errors"
	"net/netip"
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
	first, _ := s.chooser().Current(ctx, s.cfg.Keys.State()) // a manager reports the error
	s.keepAddress(ctx, first.Advertise)
	if links, err := s.cfg.Links(); err == nil && hasAddress(links, first.Advertise.Addr()) {
		s.hadAddress.Store(true)
	}
	for pace.Pause(ctx, addressLook) == nil {
		now, err := s.chooser().Current(ctx, s.cfg.Keys.State())
		if err != nil || now.Advertise == first.Advertise {
			continue
		}
		s.cfg.Logger.InfoContext(ctx, "following a new address", "addr", now.Advertise)
		if s.keepAddress(ctx, now.Advertise) {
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
