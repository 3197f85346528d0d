package seed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"

	"skep/admin/config"
)

// maxLinks limits the interfaces of a source.
const maxLinks = 256

// network is a source's network while it is converted to that of a node file. Its methods do not return
// errors: they note the first one in err, and a network with an error is not used at all.
type network struct {
	links []*link
	// dns and search are those of the whole machine.
	dns    []netip.Addr
	search []string
	err    error // the first
}

// link is an interface. Bonds and VLANs refer to others by id until they are resolved.
type link struct {
	id string
	config.Interface
}

// addNetwork takes a network, unless the seed has one.
func (s *Seed) addNetwork(part string, text []byte, parse func([]byte, *network) error) {
	if s.Network != nil || len(bytes.TrimSpace(text)) == 0 {
		return
	}
	var n network
	err := parse(text, &n)
	if err = cmp.Or(err, n.err); err == nil && len(n.links) > 0 {
		s.Network, err = n.resolve()
	}
	s.warn(part, err)
}

func (n *network) fail(format string, args ...any) {
	if n.err == nil {
		n.err = fmt.Errorf(format, args...)
	}
}

func (n *network) add(id string, i config.Interface) *link {
	l := &link{id, i}
	if len(n.links) == maxLinks {
		n.fail("it has more than %d interfaces", maxLinks)
	} else {
		n.links = append(n.links, l)
	}
	return l
}

func (n *network) find(id string) *link {
	if i := slices.IndexFunc(n.links, func(l *link) bool { return l.id == id }); i >= 0 {
		return n.links[i]
	}
	return nil
}

// resolve returns the network as a node file would have it.
func (n *network) resolve() (*config.Network, error) {
	n.nameLinks()
	c := config.Default()
	for _, l := range n.links {
		if l.VLAN != nil {
			l.VLAN.On = n.reference(l.VLAN.On)
		}
		for i := 0; l.Bond != nil && i < len(l.Bond.Of); i++ {
			l.Bond.Of[i] = n.reference(l.Bond.Of[i])
		}
		c.Network.Interfaces = append(c.Network.Interfaces, l.Interface)
	}
	all := c.Network.Interfaces
	// A node file has name servers only for an interface. Those of the whole machine go to the first one
	// that gets an address.
	getsAddress := func(i config.Interface) bool { return i.DHCP || i.DHCP6 || len(i.Addresses) > 0 }
	first := &all[max(0, slices.IndexFunc(all, getsAddress))]
	first.DNS = append(first.DNS, n.dns...)
	first.Search = append(first.Search, n.search...)
	return validated(c)
}

// validated checks the network of c as that of a node file, by writing the file and parsing it again.
func validated(c *config.Config) (*config.Network, error) {
	text, err := c.YAML()
	if err == nil {
		c, err = config.Parse(text, "")
	}
	if wrong, ok := errors.AsType[*config.Error](err); ok {
		return nil, fmt.Errorf("%s: %s", wrong.Problems[0].Key, wrong.Problems[0].Text)
	}
	if err != nil {
		return nil, err
	}
	return &c.Network, nil
}

var (
	kernelName = regexp.MustCompile(`^eth\d+$`)
	usableName = regexp.MustCompile(`^[\w.-]{1,15}$`)
)

// nameLinks gives cards without a MAC the kernel's names, in their order: nothing renames
// cards on this system. It also replaces names of bonds and VLANs that Linux refuses.
func (n *network) nameLinks() {
	position := 0
	for i, l := range n.links {
		switch {
		case l.Bond != nil || l.VLAN != nil:
			if !usableName.MatchString(l.Name) {
				l.Name = fmt.Sprintf("link%d", i)
			}
			continue
		case l.MAC != "":
			l.Name = ""
		case !kernelName.MatchString(l.Name):
			l.Name = n.freeName(position)
		}
		position++
	}
}

func (n *network) freeName(from int) string {
	for ; ; from++ {
		name := "eth" + strconv.Itoa(from)
		if !slices.ContainsFunc(n.links, func(l *link) bool { return l.Name == name }) {
			return name
		}
	}
}

// reference returns the name or MAC by which a node file refers to a link.
func (n *network) reference(id string) string {
	if l := n.find(id); l != nil {
		return cmp.Or(l.Name, l.MAC)
	}
	return id
}
