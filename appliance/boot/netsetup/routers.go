package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/ndp"
	"golang.org/x/net/ipv6"
)

// Routers are solicited this many times, at this interval (RFC 4861).
const (
	solicitations   = 3
	solicitInterval = 4 * time.Second
)

// listen reads router advertisements for what the kernel does not take from them: name
// servers, search domains, and whether there is DHCPv6.
func (c client) listen(ctx context.Context) error {
	raw, err := listenAt(ctx, c.d.index, "ip6:ipv6-icmp", "::")
	if err != nil {
		return fmt.Errorf("listen for router advertisements: %w", err)
	}
	defer func() { _ = raw.Close() }()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := ipv6.NewPacketConn(raw)
	var filter ipv6.ICMPFilter
	filter.SetAll(true)
	filter.Accept(ipv6.ICMPTypeRouterAdvertisement)
	err = errors.Join(conn.SetICMPFilter(&filter), conn.SetControlMessage(ipv6.FlagHopLimit, true), conn.SetMulticastHopLimit(ndp.HopLimit))
	if err != nil {
		return fmt.Errorf("listen for router advertisements: %w", err)
	}
	return c.follow(ctx, conn)
}

func (c client) follow(ctx context.Context, conn *ipv6.PacketConn) error {
	var known resolvers
	for unsent := solicitations; ; {
		deadline := known.nextExpiry()
		if unsent > 0 {
			unsent--
			deadline = time.Now().Add(solicitInterval)
			solicit(conn)
		}
		ra, err := readAdvertisement(conn, deadline)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("listen for router advertisements: %w", err)
		}
		if err == nil {
			unsent = 0
		}
		known.update(ra, time.Now())
		c.update(ctx, func(d *device) {
			d.leases[advertisements] = known.lease(time.Now())
			d.managed = d.managed || ra.ManagedConfiguration
			d.other = d.other || ra.OtherConfiguration
		})
	}
}

// solicit ignores errors: routers also advertise unasked.
func solicit(conn *ipv6.PacketConn) {
	if b, err := ndp.MarshalMessage(&ndp.RouterSolicitation{}); err == nil {
		_, _ = conn.WriteTo(b, nil, &net.IPAddr{IP: net.IPv6linklocalallrouters})
	}
}

// readAdvertisement returns the next one that was sent on the link itself.
func readAdvertisement(conn *ipv6.PacketConn, deadline time.Time) (none ndp.RouterAdvertisement, err error) {
	if err := conn.SetReadDeadline(deadline); err != nil {
		return none, err
	}
	b := make([]byte, 9000)
	for {
		n, control, from, err := conn.ReadFrom(b)
		if err != nil {
			return none, err
		}
		sender, ok := from.(*net.IPAddr)
		if !ok || !sender.IP.IsLinkLocalUnicast() || control == nil || control.HopLimit != ndp.HopLimit {
			continue
		}
		m, _ := ndp.ParseMessage(b[:n])
		if ra, ok := m.(*ndp.RouterAdvertisement); ok {
			return *ra, nil
		}
	}
}

// resolvers are the name servers and domains that routers have advertised. Each has its
// own lifetime, because several routers may advertise different ones.
type resolvers []resolver

// resolver has a server or a domain.
type resolver struct {
	server netip.Addr
	domain string
	until  time.Time
}

// maxResolvers limits what the hosts on a link can make this one store.
const maxResolvers = 32

func (all *resolvers) update(ra ndp.RouterAdvertisement, now time.Time) {
	for _, option := range ra.Options {
		switch o := option.(type) {
		case *ndp.RecursiveDNSServer:
			for _, a := range o.Servers {
				all.put(resolver{server: a, until: now.Add(o.Lifetime)})
			}
		case *ndp.DNSSearchList:
			for _, name := range o.DomainNames {
				all.put(resolver{domain: name, until: now.Add(o.Lifetime)})
			}
		}
	}
	*all = slices.DeleteFunc(*all, func(r resolver) bool { return !now.Before(r.until) })
}

func (all *resolvers) put(r resolver) {
	if i := slices.IndexFunc(*all, func(o resolver) bool { return o.server == r.server && o.domain == r.domain }); i >= 0 {
		(*all)[i] = r
	} else if len(*all) < maxResolvers {
		*all = append(*all, r)
	}
}

// nextExpiry returns the zero time if there is none.
func (all *resolvers) nextExpiry() (first time.Time) {
	for _, r := range *all {
		if first.IsZero() || r.until.Before(first) {
			first = r.until
		}
	}
	return first
}

func (all *resolvers) lease(now time.Time) *lease {
	l := &lease{until: now}
	for _, r := range *all {
		if r.server.IsValid() {
			l.dns = append(l.dns, r.server)
		} else {
			l.search = append(l.search, r.domain)
		}
		if r.until.After(l.until) {
			l.until = r.until
		}
	}
	return l
}
