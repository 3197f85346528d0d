package membership

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"skep/appliance/membership/address"
	"skep/pki/identity"
	"skep/store/pace"
)

// errMoved ends a cluster session because the node has another address. The next one begins at once.
var errMoved = errors.New("the node has another address")

// addressLook is how often a node compares its address with the one that it advertises.
const addressLook = 5 * time.Second

// cardsFile has the node's [address.Cards]. They are not in the keystore, whose format earlier versions must read.
const cardsFile = "network/cards.json"

// followAddress returns errMoved when the address to advertise, or that of the data path, is no longer the same.
func (s *clusterSession) followAddress(ctx context.Context) error {
	first, _ := s.chooser().Current(ctx, s.cfg.Keys.State()) // a manager reports the error
	s.keepAddress(ctx, first.Advertise)
	s.keepCards(ctx, first)
	for pace.Pause(ctx, addressLook) == nil {
		s.keepCards(ctx, first) // the address may have come late
		now, err := s.chooser().Current(ctx, s.cfg.Keys.State())
		if err != nil || now.Advertise == first.Advertise && now.DataPath == first.DataPath {
			continue
		}
		s.cfg.Logger.InfoContext(ctx, "following a new address", "addr", now.Advertise, "data_path", now.DataPath)
		if s.keepAddress(ctx, now.Advertise) {
			return errMoved
		}
	}
	return nil
}

// keepCards records the cards that have the node's addresses.
func (s *clusterSession) keepCards(ctx context.Context, at address.Set) {
	links, err := s.cfg.Links()
	if err != nil || !at.Advertise.IsValid() {
		return
	}
	old, _ := s.cards.get()
	now := s.chooser().CardsAt(at, s.cfg.Keys.State(), links)
	if now == old {
		return
	}
	s.cards.set(now)
	if err := now.Save(s.dir(cardsFile)); err != nil {
		s.cfg.Logger.WarnContext(ctx, "could not record the node's network card", "err", err)
	}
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
