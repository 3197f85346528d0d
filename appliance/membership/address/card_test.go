package address

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"skep/pki/identity"
)

// chooserOf reads links such as "eth0=10.0.0.5 eth1=203.0.113.5". A slash and a MAC may follow a name.
func chooserOf(text string, cards Cards) *Chooser {
	var links []Link
	for field := range strings.FieldsSeq(text) {
		name, addr, _ := strings.Cut(field, "=")
		name, mac, _ := strings.Cut(name, "/")
		links = append(links, Link{Name: name, MAC: mac, Addrs: []netip.Addr{netip.MustParseAddr(addr)}})
	}
	return &Chooser{Cards: cards, Links: func() ([]Link, error) { return links, nil }, Logger: slog.New(slog.DiscardHandler)}
}

func TestCurrent_StaysOnTheCard(t *testing.T) {
	const was = "10.0.0.5"
	for name, c := range map[string]struct{ card, requested, links, want string }{
		"only the public card is left":  {card: "eth0", links: "eth1=203.0.113.5", want: was},
		"another private card is near":  {card: "eth0", links: "eth1=10.0.0.6", want: was},
		"a new address":                 {card: "eth0", links: "eth0=192.168.7.2 eth1=10.0.0.6", want: "192.168.7.2"},
		"the nearer of two":             {card: "eth0", links: "eth0=10.0.9.1 eth0=10.0.0.9", want: "10.0.0.9"},
		"two that are equally near":     {card: "eth0", links: "eth0=10.0.9.1 eth0=10.0.9.2", want: was},
		"a public address on that card": {card: "eth0", links: "eth0=203.0.113.5", want: was},
		"the card was renamed":          {card: "eth0", links: "eth0=10.0.0.6 ens3=10.0.0.5", want: was},
		"a named card has only IPv6":    {card: "eth0", requested: "eth0", links: "eth0=fd00::5", want: was},
		"a named card is away":          {requested: "wg0", links: "eth0=10.0.0.6", want: was},
		"the user names another card":   {card: "eth0", requested: "eth1", links: "eth1=203.0.113.5", want: "203.0.113.5"},
		"a fixed address":               {card: "eth0", requested: was, links: "eth0=10.0.0.6", want: was},
		"no record, another network":    {links: "eth1=172.31.0.5", want: was},
		"no record, the same network":   {links: "eth0=10.0.0.6 eth1=203.0.113.5", want: "10.0.0.6"},
	} {
		chooser := chooserOf(c.links, Cards{Advertise: Card{Name: c.card}})
		got, err := chooser.Current(t.Context(), identity.State{Advertise: was + ":2377", AdvertiseAs: c.requested})
		if err != nil || got.Advertise.String() != c.want+":2377" {
			t.Errorf("%s: got %v, %v, want %s", name, got.Advertise, err, c.want)
		}
	}
}

func TestCurrent_KeepsTheDataPathOffThePublicCard(t *testing.T) {
	vpn := Card{Name: "wg0", Addr: netip.MustParseAddr("10.8.0.5")}
	got, err := chooserOf("eth0=203.0.113.5", Cards{DataPath: vpn}).Current(t.Context(), identity.State{Advertise: "203.0.113.5:2377", DataPathAs: "wg0"})
	if err != nil || got.DataPath != vpn.Addr {
		t.Errorf("got %v, %v, want %s", got.DataPath, err, vpn.Addr)
	}
}

func TestCurrent_KnowsItsCardUnderAnotherName(t *testing.T) {
	const plain = "eth0/a=10.0.0.5 eth1/b=203.0.113.5"
	for name, c := range map[string]struct{ before, after, want string }{
		"the names are swapped":        {before: plain, after: "eth1/a=10.0.0.5 eth0/b=203.0.113.5", want: "10.0.0.5"},
		"a new name and a new lease":   {before: plain, after: "ens3/a=10.0.0.9 ens4/b=203.0.113.5", want: "10.0.0.9"},
		"the card was replaced":        {before: plain, after: "eth0/c=10.0.0.9 eth1/b=203.0.113.5", want: "10.0.0.9"},
		"only a VLAN's parent is left": {before: "eth0/a=10.0.0.5 eth1/a=10.0.1.5", after: "eth1/a=10.0.1.5", want: "10.0.0.5"},
	} {
		st := identity.State{Advertise: "10.0.0.5:2377", AdvertiseAs: "eth0", DataPathAs: "eth0"}
		var cards Cards
		var at Set
		for _, text := range []string{c.before, c.after, c.after} { // the last look finds the record of the new name
			chooser := chooserOf(text, cards)
			links, _ := chooser.Links()
			at, _ = chooser.Current(t.Context(), st)
			st.Advertise = at.Advertise.String()
			cards = chooser.CardsAt(at, st, links)
		}
		if at.Advertise.Addr().String() != c.want || at.DataPath.String() != c.want {
			t.Errorf("%s: got %v, want %s", name, at, c.want)
		}
	}
}
