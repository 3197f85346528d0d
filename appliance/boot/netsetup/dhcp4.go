package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"

	"skep/net/link"
)

// ask4 is the [asker] of DHCPv4. Its socket is open only during the exchange, because it
// receives every packet of the card.
func (c client) ask4(ctx context.Context, held *lease, anyServer bool) (*lease, error) {
	conn, err := nclient4.New(c.d.name, nclient4.WithTimeout(firstTimeout), nclient4.WithRetry(attempts))
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ack, err := exchange4(ctx, conn, held, anyServer, options4(c.hostname()))
	switch {
	case errors.Is(err, nclient4.ErrNoResponse), errors.Is(err, context.DeadlineExceeded):
		return nil, errNoAnswer
	case err != nil:
		return nil, err
	case ack.MessageType() == dhcpv4.MessageTypeNak:
		return nil, errRefused
	}
	return lease4(ack, time.Now())
}

func options4(hostname string) []dhcpv4.Modifier {
	options := []dhcpv4.Modifier{
		dhcpv4.WithOption(dhcpv4.OptMaxMessageSize(nclient4.MaxMessageSize)),
		dhcpv4.WithRequestedOptions(
			dhcpv4.OptionSubnetMask, dhcpv4.OptionRouter, dhcpv4.OptionDomainNameServer, dhcpv4.OptionHostName,
			dhcpv4.OptionInterfaceMTU, dhcpv4.OptionNTPServers, dhcpv4.OptionClasslessStaticRoute,
			dhcpv4.OptionDomainName, dhcpv4.OptionDNSDomainSearchList,
		),
	}
	if hostname != "" {
		options = append(options, dhcpv4.WithOption(dhcpv4.OptHostName(hostname)))
	}
	return options
}

// exchange4 returns the server's last answer.
func exchange4(ctx context.Context, conn *nclient4.Client, held *lease, anyServer bool, options []dhcpv4.Modifier) (*dhcpv4.DHCPv4, error) {
	if held == nil {
		got, err := conn.Request(ctx, options...)
		if err != nil {
			return nil, err
		}
		return got.ACK, nil
	}
	m, err := dhcpv4.NewRenewFromAck(held.ack, options...)
	if err != nil {
		return nil, err
	}
	m.GatewayIPAddr = net.IPv4zero // it was copied from the answer, and only a relay may set it
	match := nclient4.IsMessageType(dhcpv4.MessageTypeAck, dhcpv4.MessageTypeNak)
	if !anyServer {
		match = nclient4.IsAll(match, nclient4.IsCorrectServer(held.ack.ServerIdentifier()))
	}
	return conn.SendAndRead(ctx, conn.RemoteAddr(), m, match)
}

func lease4(ack *dhcpv4.DHCPv4, now time.Time) (*lease, error) {
	l := newLease(now, ack.IPAddressRenewalTime(0), ack.IPAddressRebindingTime(0), ack.IPAddressLeaseTime(time.Hour))
	mask := ack.SubnetMask()
	if mask == nil {
		mask = ack.YourIPAddr.DefaultMask()
	}
	l.address = link.Prefix(&net.IPNet{IP: ack.YourIPAddr, Mask: mask})
	if a := l.address.Addr(); l.address.Bits() <= 0 || !a.IsGlobalUnicast() && !a.IsLinkLocalUnicast() {
		return nil, fmt.Errorf("the server offered %s with the netmask %s, which is not a valid host address", ack.YourIPAddr, net.IP(mask))
	}
	l.ack, l.routes, l.hostname = ack, routes4(ack), ack.HostName()
	l.dns, l.ntp = addrsOf(ack.DNS()), addrsOf(ack.NTPServers())
	l.search = strings.Fields(strings.TrimRight(ack.DomainName(), "\x00"))
	if list := ack.DomainSearch(); list != nil && len(list.Labels) > 0 {
		l.search = list.Labels
	}
	// Some servers send an MTU of 576, and IPv6 needs 1280.
	if mtu, err := dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, ack.Options); err == nil && mtu >= 1280 {
		l.mtu = int(mtu)
	}
	return l, nil
}

// routes4 returns the routes of an answer. If it has classless routes, its router option
// is ignored (RFC 3442).
func routes4(ack *dhcpv4.DHCPv4) (all []route) {
	for _, r := range ack.ClasslessStaticRoute() {
		if to := link.Prefix(r.Dest); to.IsValid() {
			all = append(all, route{To: to.Masked(), Via: addrOf(r.Router)})
		}
	}
	if via := addrsOf(ack.Router()); len(all) == 0 && len(via) > 0 {
		all = append(all, defaultRoute(via[0]))
	}
	return all
}
