package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"skep/admin/config"
	"skep/appliance/membership/address"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/store/pace"
)

// errMoved ends a cluster session because the node's address has changed. The next one begins at once.
var errMoved = errors.New("the node's address has changed")

// addressLook is how often a node compares its address with the one that it advertises.
const addressLook = 5 * time.Second

// cardsFile has the node's [address.Cards]. They are not in the keystore, because the previous release rejects a
// keystore with a field that it does not know.
const cardsFile = "network/cards.json"

// addressing chooses the node's own addresses, and follows them when they change.
type addressing struct {
	file   config.Swarm
	links  func() ([]address.Link, error)
	keys   *identity.Keystore
	logger *slog.Logger
	// cards are as in the file at cardsPath.
	cards     watched[address.Cards]
	cardsPath string
}

// followAddress returns errMoved when the address to advertise, or that of the data path, is no longer the same.
func (ad *addressing) followAddress(ctx context.Context) error {
	first, _ := ad.current(ctx) // a manager reports the error
	ad.keepAddress(ctx, first.Advertise)
	ad.keepCards(ctx, first)
	for pace.Pause(ctx, addressLook) == nil {
		ad.keepCards(ctx, first) // the address may have come late
		now, err := ad.current(ctx)
		if err != nil || now.Advertise == first.Advertise && now.DataPath == first.DataPath {
			continue
		}
		ad.logger.InfoContext(ctx, "switching to the node's new address", "addr", now.Advertise, "data_path", now.DataPath)
		if ad.keepAddress(ctx, now.Advertise) {
			return errMoved
		}
	}
	return nil
}

// keepCards records the cards that have the node's addresses.
func (ad *addressing) keepCards(ctx context.Context, at address.Set) {
	links, err := ad.links()
	if err != nil || !at.Advertise.IsValid() {
		return
	}
	old, _ := ad.cards.get()
	now := ad.chooser().CardsAt(at, ad.keys.State(), links)
	if now == old {
		return
	}
	ad.cards.set(now)
	if err := now.Save(ad.cardsPath); err != nil {
		ad.logger.WarnContext(ctx, "could not record the node's network interface", "err", err)
	}
}

// keepAddress stores the address that the node advertises, and reports whether that is done.
func (ad *addressing) keepAddress(ctx context.Context, addr netip.AddrPort) bool {
	if !addr.IsValid() || addr.String() == ad.keys.State().Advertise {
		return true
	}
	err := ad.keys.Update(func(st *identity.State) error {
		st.Advertise = addr.String()
		return nil
	})
	if err != nil {
		ad.logger.WarnContext(ctx, "could not save the new address", "err", err)
	}
	return err == nil
}

func (ad *addressing) current(ctx context.Context) (address.Set, error) {
	return ad.chooser().Current(ctx, ad.keys.State())
}

func (ad *addressing) chooser() *address.Chooser {
	cards, _ := ad.cards.get()
	return &address.Chooser{File: ad.file, Links: ad.links, Cards: cards, Logger: ad.logger}
}

// listenUDP opens a UDP port at the address of the control port.
func (ad *addressing) listenUDP(ctx context.Context, port uint16) (*net.UDPConn, error) {
	if control.NetworkOf(ctx) != nil {
		return nil, errors.ErrUnsupported // a simulated network has no UDP
	}
	at, err := ad.current(ctx)
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Listen.Addr(), port)))
}

// dataPath returns the node's address for traffic between containers.
func (ad *addressing) dataPath(ctx context.Context) string {
	a, err := ad.current(ctx)
	if err != nil {
		ad.logger.WarnContext(ctx, "no data path address", "err", err)
		return ""
	}
	return a.DataPath.String()
}
