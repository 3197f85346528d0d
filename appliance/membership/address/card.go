package address

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"skep/store/durable"
	"skep/store/tunnel"
)

// Card is a network interface with the address that the node last used on it. A node stays on its card: the
// machine's other cards may be public, or closed by a firewall.
type Card struct {
	Name string
	Addr netip.Addr
	// A reboot may rename cards, or swap their names. MAC finds this one again. It is empty if another card had the
	// same one, as a VLAN and its parent do. Requested is the name by which the user has chosen it.
	MAC, Requested string
}

func (c Card) isCalled(name string) bool {
	return name != "" && (name == c.Name || name == c.Requested)
}

// nameOf returns the name of the only link with a MAC, or "".
func nameOf(mac string, links []Link) string {
	with := slices.DeleteFunc(slices.Clone(links), func(l Link) bool { return l.MAC != mac })
	if mac == "" || len(with) != 1 {
		return ""
	}
	return with[0].Name
}

// Cards are those of the advertised address and of the data path. A card is zero until the machine has had the
// address, which it never does if that is a router's.
type Cards struct{ Advertise, DataPath Card }

// LoadCards returns no cards if the file is missing or damaged. The node records them again once it has its addresses.
func LoadCards(path string) (c Cards) {
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &c) != nil {
		return Cards{}
	}
	return c
}

// Save replaces the file.
func (c Cards) Save(path string) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.ReplaceFile(path, text, 0o600)
}

// using returns the card of a node that uses addr now. It is still c while c's address is away.
func (c Card) using(addr netip.Addr, requested string, links []Link) Card {
	for _, l := range links {
		if !slices.Contains(l.Addrs, addr) {
			continue
		}
		now := Card{Name: l.Name, Addr: addr}
		if nameOf(l.MAC, links) != "" {
			now.MAC = l.MAC
		}
		if requested == l.Name || c.isCalled(requested) {
			now.Requested = requested
		}
		return now
	}
	if c.Addr == addr {
		return c
	}
	return Card{}
}

// Successor returns the address that has taken the place of was on this card. It returns was if the machine still
// has that, or if the node has to wait.
//
// A successor is of the same family, and is public if and only if was is. Of several, it is the only one that shares the
// most leading bits with was. If the card is not known, an address in the same /16 is taken to be on it.
func (c Card) Successor(was netip.Addr, links []Link) netip.Addr {
	var candidates []netip.Addr
	name := cmp.Or(nameOf(c.MAC, links), c.Name)
	for _, l := range links {
		for _, a := range l.Addrs {
			onCard := l.Name == name || name == "" && netip.PrefixFrom(was, 16).Contains(a)
			alike := tunnel.IsPublic(a) == tunnel.IsPublic(was)
			if a == was || onCard && alike {
				candidates = append(candidates, a)
			}
		}
	}
	for bits := was.BitLen(); bits >= 0; bits-- {
		near := slices.DeleteFunc(slices.Clone(candidates), func(a netip.Addr) bool { return !netip.PrefixFrom(was, bits).Contains(a) })
		if len(near) == 1 {
			return near[0]
		}
	}
	return was
}
