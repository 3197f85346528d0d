package netsetup

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/dhcpv6/nclient6"
	"github.com/insomniacslk/dhcp/iana"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

// session6 is a DHCPv6 exchange. The client's identifiers are derived from the card's
// MAC, so that it gets the same address after every start.
type session6 struct {
	*nclient6.Client
	duid dhcpv6.DUID
	iaid [4]byte
}

func (c client) open6(ctx context.Context) (s session6, err error) {
	card, err := link.List(func() (*net.Interface, error) { return net.InterfaceByIndex(c.d.index) })
	if err != nil {
		return s, err
	}
	mac := card.HardwareAddr
	if len(mac) < len(s.iaid) {
		return s, errors.New("the interface has no MAC address")
	}
	conn, err := listenAt(ctx, c.d.index, "udp6", "[::]:546")
	if err != nil {
		return s, err
	}
	s.duid, s.iaid = &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: mac}, [4]byte(mac[len(mac)-4:])
	s.Client, err = nclient6.NewWithConn(conn, mac, nclient6.WithTimeout(firstTimeout), nclient6.WithRetry(attempts))
	return s, err
}

// listenAt returns a socket that sends and receives only by one device. It shares its
// port, because a child process that is just starting may still hold the socket of the
// last exchange. The kernel delivers to the newest.
func listenAt(ctx context.Context, index int, network, address string) (net.PacketConn, error) {
	lc := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var err error
		controlErr := raw.Control(func(fd uintptr) {
			err = errors.Join(
				unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, index),
				unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			)
		})
		return errors.Join(controlErr, err)
	}}
	return lc.ListenPacket(ctx, network, address)
}

// send sends a message, to one server if that is not nil, and returns the answer.
func (s session6) send(ctx context.Context, kind dhcpv6.MessageType, server dhcpv6.DUID, address netip.Addr) (*dhcpv6.Message, error) {
	m, err := dhcpv6.NewMessage(dhcpv6.WithClientID(s.duid), dhcpv6.WithOption(dhcpv6.OptElapsedTime(0)),
		dhcpv6.WithRequestedOptions(dhcpv6.OptionDNSRecursiveNameServer, dhcpv6.OptionDomainSearchList, dhcpv6.OptionNTPServer))
	if err != nil {
		return nil, err
	}
	m.MessageType = kind
	if server != nil {
		m.AddOption(dhcpv6.OptServerID(server))
	}
	if kind != dhcpv6.MessageTypeInformationRequest {
		ia := &dhcpv6.OptIANA{IaId: s.iaid}
		if address.IsValid() {
			ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: address.AsSlice()})
		}
		m.AddOption(ia)
	}
	answer, err := s.SendAndRead(ctx, s.RemoteAddr(), m, func(a *dhcpv6.Message) bool { return s.answers(kind, a) })
	if errors.Is(err, nclient6.ErrNoResponse) || errors.Is(err, context.DeadlineExceeded) {
		err = errNoAnswer
	}
	return answer, err
}

func (s session6) answers(kind dhcpv6.MessageType, m *dhcpv6.Message) bool {
	if id := m.Options.ClientID(); id == nil || !id.Equal(s.duid) || m.Options.ServerID() == nil {
		return false
	}
	if kind == dhcpv6.MessageTypeSolicit {
		return m.MessageType == dhcpv6.MessageTypeAdvertise && offered(m) != nil
	}
	return m.MessageType == dhcpv6.MessageTypeReply
}

// offered returns the first valid address of a message, or nil.
func offered(m *dhcpv6.Message) *dhcpv6.OptIAAddress {
	if ia := m.Options.OneIANA(); ia != nil {
		for _, a := range ia.Options.Addresses() {
			if ip := addrOf(a.IPv6Addr); a.ValidLifetime > 0 && ip.Is6() && ip.IsGlobalUnicast() {
				return a
			}
		}
	}
	return nil
}

// ask6 is the [asker] of stateful DHCPv6.
func (c client) ask6(ctx context.Context, held *lease, anyServer bool) (*lease, error) {
	s, err := c.open6(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close() }()
	var m *dhcpv6.Message
	switch {
	case held == nil:
		if m, err = s.send(ctx, dhcpv6.MessageTypeSolicit, nil, netip.Addr{}); err == nil {
			m, err = s.send(ctx, dhcpv6.MessageTypeRequest, m.Options.ServerID(), addrOf(offered(m).IPv6Addr))
		}
	case anyServer:
		m, err = s.send(ctx, dhcpv6.MessageTypeRebind, nil, held.address.Addr())
	default:
		m, err = s.send(ctx, dhcpv6.MessageTypeRenew, held.server, held.address.Addr())
	}
	if err != nil {
		return nil, err
	}
	return lease6(m, time.Now())
}

func lease6(m *dhcpv6.Message, now time.Time) (*lease, error) {
	ia, a := m.Options.OneIANA(), offered(m)
	if ia == nil {
		return nil, errors.New("the server's response contains no address")
	}
	if a == nil {
		return nil, errRefused
	}
	l := newLease(now, ia.T1, ia.T2, a.ValidLifetime)
	l.address = netip.PrefixFrom(addrOf(a.IPv6Addr), 128) // routers advertise the subnet
	return withOptions6(l, m), nil
}

// inform6 is the [asker] of stateless DHCPv6.
func (c client) inform6(ctx context.Context, _ *lease, _ bool) (*lease, error) {
	s, err := c.open6(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close() }()
	m, err := s.send(ctx, dhcpv6.MessageTypeInformationRequest, nil, netip.Addr{})
	if err != nil {
		return nil, err
	}
	refresh := min(max(m.Options.InformationRefreshTime(24*time.Hour), 10*time.Minute), 24*time.Hour)
	return withOptions6(newLease(time.Now(), refresh, refresh, 2*refresh), m), nil
}

func withOptions6(l *lease, m *dhcpv6.Message) *lease {
	l.server, l.dns, l.ntp = m.Options.ServerID(), addrsOf(m.Options.DNS()), addrsOf(m.Options.NTPServers())
	if list := m.Options.DomainSearchList(); list != nil {
		l.search = list.Labels
	}
	return l
}
