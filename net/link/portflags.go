// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// PortFlags are the flags of a bridge's port.
type PortFlags struct {
	Learning       bool // learn MACs from frames that come in
	UnicastFlood   bool // send frames to unknown MACs out here
	MulticastFlood bool // send multicast frames out here
	BroadcastFlood bool // send broadcast frames out here
}

// SetPortFlags sets the flags of a port.
func (c *Conn) SetPortFlags(port Device, t PortFlags) error {
	req := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	req.Sockets = c.slow
	msg := nl.NewIfInfomsg(unix.AF_BRIDGE)
	msg.Index = int32(port.Index)
	req.AddData(msg)
	info := nl.NewRtAttr(unix.IFLA_PROTINFO|unix.NLA_F_NESTED, nil)
	for kind, on := range t.attributes() {
		var b uint8
		if *on {
			b = 1
		}
		info.AddRtAttr(kind, nl.Uint8Attr(b))
	}
	req.AddData(info)
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("configure bridge port %s: %w", port.Name, err)
	}
	return nil
}

func (t *PortFlags) attributes() map[int]*bool {
	return map[int]*bool{
		nl.IFLA_BRPORT_LEARNING: &t.Learning, nl.IFLA_BRPORT_UNICAST_FLOOD: &t.UnicastFlood,
		nl.IFLA_BRPORT_MCAST_FLOOD: &t.MulticastFlood, nl.IFLA_BRPORT_BCAST_FLOOD: &t.BroadcastFlood,
	}
}

// PortFlags returns the flags of all ports, by the index of the device.
func (c *Conn) PortFlags() (map[int]PortFlags, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	req.Sockets = c.slow
	req.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
	msgs, err := List(func() ([][]byte, error) { return req.Execute(unix.NETLINK_ROUTE, 0) })
	if err != nil {
		return nil, fmt.Errorf("list ports: %w", err)
	}
	out := map[int]PortFlags{}
	for _, m := range msgs {
		head := nl.DeserializeIfInfomsg(m)
		attrs, err := nl.ParseRouteAttr(m[head.Len():])
		if err != nil {
			return nil, fmt.Errorf("list ports: %w", err)
		}
		for _, a := range attrs {
			if a.Attr.Type&nl.NLA_TYPE_MASK != unix.IFLA_PROTINFO {
				continue
			}
			inner, err := nl.ParseRouteAttr(a.Value)
			if err != nil {
				return nil, fmt.Errorf("list ports: %w", err)
			}
			out[int(head.Index)] = parsePortFlags(inner)
		}
	}
	return out, nil
}

func parsePortFlags(attrs []syscall.NetlinkRouteAttr) PortFlags {
	var t PortFlags
	fields := t.attributes()
	for _, a := range attrs {
		if on, ok := fields[int(a.Attr.Type)]; ok && len(a.Value) > 0 {
			*on = a.Value[0] != 0
		}
	}
	return t
}
