package wireguard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/modules"
	"skep/store/pace"
	"skep/store/tunnel"
)

// This file creates and removes the WireGuard device, and gives it addresses and routes. The device is in a network
// namespace of its own, the inside, while its UDP socket is in the machine's, the outside. A node's addresses in the
// tunnel follow from its slot, which is its number in the swarm (package store/tunnel).

// portTimeout is how long the port may stay taken after the device that had it was removed.
const portTimeout = time.Second

// device is the WireGuard device in the tunnel's namespace.
type device struct {
	name, namespace string
	// machine and detach are as in [Config].
	machine string
	detach  func(pid int) error
}

// inside runs f in the tunnel's namespace.
func (d device) inside(f func() error) error { return link.Within(d.namespace, f) }

// outside runs f in the namespace that has the UDP socket.
func (d device) outside(f func() error) error {
	if d.machine == "" {
		return f()
	}
	return link.Within(d.machine, f)
}

// prepareNamespace makes the namespace if need be, and gives it the addresses of a slot. They are on the
// loopback device, so that sockets can be bound to them while there is no WireGuard device.
func (d device) prepareNamespace(slot int) error {
	if !link.Pinned(d.namespace) {
		if err := errors.Join(link.Remove(d.namespace), link.Create(d.namespace, link.Loopback)); err != nil {
			return err
		}
	}
	return d.inside(func() error {
		return errors.Join(
			setAddresses(tunnel.Address(slot), tunnel.ProbeAddress(slot)),
			// A relay forwards packets out of the device by which they came. Only a node that others
			// have chosen as their relay gets any.
			link.Sysctl("net/ipv4/ip_forward", "1"),
			link.Sysctl("net/ipv4/conf/all/send_redirects", "0"),
			link.Sysctl("net/ipv4/conf/default/send_redirects", "0"),
		)
	})
}

// setAddresses makes the loopback device of the current namespace have exactly these addresses, besides its own.
func setAddresses(want ...netip.Addr) error {
	c, err := link.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	lo, _, err := c.Device("lo")
	if err != nil {
		return err
	}
	have, err := c.Addresses(lo)
	for _, p := range have {
		if !p.Addr().IsLoopback() && !slices.Contains(want, p.Addr()) { // left from an earlier swarm
			err = errors.Join(err, c.RemoveAddress(lo, p))
		}
	}
	for _, a := range want {
		if p := netip.PrefixFrom(a, 32); !slices.Contains(have, p) {
			err = errors.Join(err, c.AddAddress(lo, p))
		}
	}
	return err
}

// find returns the device, or nil if there is none.
func (d device) find() (l netlink.Link, err error) {
	if !link.Pinned(d.namespace) {
		return nil, nil //nolint:nilnil // that is no error
	}
	err = d.inside(func() (err error) {
		l, err = netlink.LinkByName(d.name)
		return err
	})
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		return nil, nil //nolint:nilnil // as above
	}
	return l, err
}

// remove deletes the device, if there is one, and ends wireguard-go.
func (d device) remove(ctx context.Context) error {
	l, err := d.find()
	if l == nil || err != nil {
		return err
	}
	if err = d.inside(func() error { return netlink.LinkDel(l) }); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove device %s: %w", d.name, err)
	}
	endProcess(ctx, socketPath(d.name))
	return nil
}

// replace makes a new device without peers, in the kernel if that has WireGuard.
func (d device) replace(ctx context.Context, port uint16) error {
	if err := errors.Join(d.remove(ctx), d.awaitPort(ctx, port)); err != nil {
		return err
	}
	ns, err := os.Open(d.namespace)
	if err != nil {
		return err
	}
	defer ns.Close()
	_ = modules.Load("wireguard") // it may be built in
	// The device keeps its socket in the namespace from which it was made.
	err = d.outside(func() error {
		return netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: d.name, TxQLen: -1, Namespace: netlink.NsFd(ns.Fd())}})
	})
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = d.startProcess(port)
	} else if err == nil {
		err = d.configure(ctx, change{port: port})
	}
	if err != nil {
		return fmt.Errorf("make the WireGuard device: %w", err)
	}
	return nil
}

// awaitPort waits for the port, which the overlay networks give up at about the same time.
func (d device) awaitPort(ctx context.Context, port uint16) error {
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	for {
		err := d.outside(func() error {
			if link.UDPPortTaken(port) {
				return fmt.Errorf("WireGuard needs UDP port %d, which another program or VXLAN device is using; find it with 'ss -lnup sport = :%[1]d'", port)
			}
			return nil
		})
		if err == nil || pace.Pause(ctx, portTimeout/50) != nil {
			return err
		}
	}
}

// route brings the device up, and routes the tunnel's subnets to it. mtu limits the packets to other nodes. The route
// for probe addresses has no such limit, because probes test whether full-size packets get through.
func (d device) route(slot, mtu int) error {
	return d.inside(func() error {
		l, err := netlink.LinkByName(d.name)
		if err != nil {
			return fmt.Errorf("find device %s: %w", d.name, err)
		}
		if a := l.Attrs(); a.Flags&net.FlagUp == 0 || a.MTU != tunnel.MTU {
			if err = errors.Join(netlink.LinkSetMTU(l, tunnel.MTU), netlink.LinkSetUp(l)); err != nil {
				return fmt.Errorf("set up device %s: %w", d.name, err)
			}
		}
		have, err := link.List(func() ([]netlink.Route, error) { return netlink.RouteList(l, netlink.FAMILY_V4) })
		for _, want := range []netlink.Route{
			{Dst: link.IPNet(tunnel.Subnet()), Src: tunnel.Address(slot).AsSlice(), MTU: mtu},
			{Dst: link.IPNet(tunnel.ProbeSubnet()), Src: tunnel.ProbeAddress(slot).AsSlice()},
		} {
			want.LinkIndex = l.Attrs().Index
			if !slices.ContainsFunc(have, func(r netlink.Route) bool { return r.Src.Equal(want.Src) && r.MTU == want.MTU }) {
				err = errors.Join(err, netlink.RouteReplace(&want))
			}
		}
		return err
	})
}
