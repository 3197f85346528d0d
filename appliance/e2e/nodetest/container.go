package nodetest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"
)

// Container returns an HTTP client in the network namespace of a container. It resolves names
// with the container's DNS server.
func (n *Node) Container(id string) *http.Client {
	return &http.Client{
		Timeout: 10 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, addr string) (c net.Conn, err error) {
				err = n.DoInside(id, func() error {
					c, err = connect(ctx, network, addr)
					return err
				})
				return c, err
			},
		},
	}
}

// DoInside runs f on a thread that is in the network namespace of a container,
// which is named by the beginning of its ID.
func (n *Node) DoInside(id string, f func() error) error {
	paths := n.glob("netns/" + id + "*")
	if len(paths) != 1 {
		return fmt.Errorf("container %s has %d network namespaces", id, len(paths))
	}
	return n.Do(func() error { return within(paths[0], f) })
}

// within runs f in the network namespace at path, which its thread stays in.
func within(path string, f func() error) error {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	if err := netns.Set(ns); err != nil {
		return err
	}
	return f()
}

// firstTimeout is how long the first attempt to connect may take.
const firstTimeout = 2 * time.Second

// connect resolves a name and connects to its first address. If that fails and the name no
// longer has the address, connect tries again once, because any client can be too slow there.
func connect(ctx context.Context, network, addr string) (net.Conn, error) {
	to, err := resolved(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := (&net.Dialer{Timeout: firstTimeout}).DialContext(ctx, network, to[0])
	if err == nil {
		return c, nil
	}
	again, lost := resolved(ctx, addr)
	if lost != nil || slices.Contains(again, to[0]) {
		return nil, err
	}
	return (&net.Dialer{}).DialContext(ctx, network, again[0])
}

// resolved returns the addresses of a host, at least one. It sends the DNS query on this
// thread, which is in the container's namespace; Go's resolver may use another thread.
func resolved(ctx context.Context, addr string) (list []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if _, err = netip.ParseAddr(host); err == nil {
		return []string{addr}, nil
	}
	q := new(dns.Msg).SetQuestion(dns.Fqdn(host), dns.TypeA)
	answer, _, err := (&dns.Client{Timeout: 2 * time.Second}).ExchangeContext(ctx, q, "127.0.0.11:53")
	if err != nil {
		return nil, err
	}
	for _, rr := range answer.Answer {
		if a, ok := rr.(*dns.A); ok {
			list = append(list, net.JoinHostPort(a.A.String(), port))
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s is not known: %s", host, dns.RcodeToString[answer.Rcode])
	}
	return list, nil
}
