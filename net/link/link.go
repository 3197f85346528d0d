// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Conn is a netlink connection to the network namespace of the thread that opened it.
// It may be used by several goroutines.
type Conn struct {
	h *netlink.Handle
	// slow is for requests that take long, so that others do not wait for them.
	slow map[int]*nl.SocketHandle
}

// Open opens a connection to the thread's namespace.
func Open() (*Conn, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	c := &Conn{h, map[int]*nl.SocketHandle{}}
	for _, protocol := range []int{unix.NETLINK_ROUTE, unix.NETLINK_NETFILTER} {
		s, err := nl.Subscribe(protocol)
		if err == nil {
			c.slow[protocol] = &nl.SocketHandle{Socket: s}
			err = s.SetReceiveBufferSize(receiveBuffer, false)
		}
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("open netlink: %w", err)
		}
	}
	return c, nil
}

// receiveBuffer has room for the kernel's answers if it refuses all of batchSize
// entries. The default of an unprivileged process may be less.
const receiveBuffer = 1 << 20

// Close closes the connection.
func (c *Conn) Close() {
	c.h.Close()
	for _, s := range c.slow {
		s.Close()
	}
}

// syncCarrier makes the kernel act on changes of the devices' carriers. The kernel
// delays this, and drops packets until then. Querying a device ends the delay.
func (c *Conn) syncCarrier(names ...string) error {
	for _, name := range names {
		if _, err := c.h.LinkByName(name); err != nil {
			return fmt.Errorf("find link %s: %w", name, err)
		}
	}
	return nil
}

// Loopback sets up the loopback device of the thread's namespace.
func Loopback() error {
	// The loopback device is the first of every namespace.
	if err := netlink.LinkSetUp(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: "lo", Index: 1}}); err != nil {
		return fmt.Errorf("set lo up: %w", err)
	}
	return nil
}

// SetBridge makes a device a port of a bridge.
func (c *Conn) SetBridge(name, bridge string) error {
	l, err := c.h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	br, err := c.h.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find bridge %s: %w", bridge, err)
	}
	if l.Attrs().MasterIndex == br.Attrs().Index {
		return nil
	}
	if err := c.h.LinkSetMaster(l, br); err != nil {
		return fmt.Errorf("put %s on %s: %w", name, bridge, err)
	}
	return nil
}

// removalGroup is the group of devices that are being removed.
const removalGroup = 0x536b6570

// Remove removes devices. The peer of a veth device goes with it. The kernel waits for
// all processors when it removes a device, but only once for a group.
func (c *Conn) Remove(names ...string) error {
	some := false
	for _, name := range names {
		l, err := c.h.LinkByName(name)
		if err == nil {
			err = c.h.LinkSetGroup(l, removalGroup)
		}
		if err != nil && !notFound(err) {
			return fmt.Errorf("remove link %s: %w", name, err)
		}
		some = some || err == nil
	}
	if !some {
		return nil
	}
	req := nl.NewNetlinkRequest(unix.RTM_DELLINK, unix.NLM_F_ACK)
	req.Sockets = c.slow
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(removalGroup)))
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil && !notFound(err) {
		return fmt.Errorf("remove links %v: %w", names, err)
	}
	return nil
}

// Names returns the names of devices that begin with prefix.
func (c *Conn) Names(prefix string) ([]string, error) {
	all, err := List(c.h.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	var names []string
	for _, l := range all {
		if strings.HasPrefix(l.Attrs().Name, prefix) {
			names = append(names, l.Attrs().Name)
		}
	}
	return names, nil
}

// PeerStats returns the counters of a veth device's peer: it received what this end
// sent.
func (c *Conn) PeerStats(name string) (container.NetworkStats, error) {
	s, err := c.Stats(name)
	return container.NetworkStats{
		RxBytes: s.TxBytes, RxPackets: s.TxPackets, RxErrors: s.TxErrors, RxDropped: s.TxDropped,
		TxBytes: s.RxBytes, TxPackets: s.RxPackets, TxErrors: s.RxErrors, TxDropped: s.RxDropped,
	}, err
}

// Stats returns the counters of a device.
func (c *Conn) Stats(name string) (container.NetworkStats, error) {
	l, err := c.h.LinkByName(name)
	if err != nil {
		return container.NetworkStats{}, fmt.Errorf("find link %s: %w", name, err)
	}
	s := l.Attrs().Statistics
	if s == nil {
		return container.NetworkStats{}, nil
	}
	return container.NetworkStats{
		RxBytes: s.RxBytes, RxPackets: s.RxPackets, RxErrors: s.RxErrors, RxDropped: s.RxDropped,
		TxBytes: s.TxBytes, TxPackets: s.TxPackets, TxErrors: s.TxErrors, TxDropped: s.TxDropped,
	}, nil
}

func notFound(err error) bool {
	var missing netlink.LinkNotFoundError
	return errors.As(err, &missing) || errors.Is(err, unix.ENODEV)
}
