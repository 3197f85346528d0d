// SPDX-License-Identifier: Apache-2.0

package link

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// tracked is an entry of connection tracking.
type tracked struct {
	original, reply tuple
	tcpState        uint8 // 0 for other protocols
}

// tuple is one direction of a connection. The ports are 0 if the protocol has none.
type tuple struct {
	protocol uint8
	from, to netip.AddrPort
}

// parseTracked reads a message of the kernel's list.
func parseTracked(message []byte) tracked {
	a := attributes(message[nl.SizeofNfgenmsg:])
	return tracked{
		original: parseTuple(a.get(nl.CTA_TUPLE_ORIG)), reply: parseTuple(a.get(nl.CTA_TUPLE_REPLY)),
		tcpState: uint8(a.get(nl.CTA_PROTOINFO).get(nl.CTA_PROTOINFO_TCP).number(nl.CTA_PROTOINFO_TCP_STATE)),
	}
}

func parseTuple(a attributes) tuple {
	ip, proto := a.get(nl.CTA_TUPLE_IP), a.get(nl.CTA_TUPLE_PROTO)
	end := func(v4, v6, port uint16) netip.AddrPort {
		addr, ok := netip.AddrFromSlice(ip.get(v4))
		if !ok {
			addr, _ = netip.AddrFromSlice(ip.get(v6))
		}
		return netip.AddrPortFrom(addr, uint16(proto.number(port)))
	}
	return tuple{
		protocol: uint8(proto.number(nl.CTA_PROTO_NUM)),
		from:     end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT),
		to:       end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT),
	}
}

// deleteTracked deletes the entry in a message of the kernel's list, unless it is gone.
//
// Its client may have connected from the same port again since, and been led to another backend. That entry has the
// same original tuple, and even the same ID if the kernel has reused the memory. Only the reply tuple tells them apart.
func (c *Conn) deleteTracked(message []byte) error {
	family, a := message[0], attributes(message[nl.SizeofNfgenmsg:])
	req := conntrackRequest(c.slow, nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK, family)
	// Always sent: a request without a tuple would delete all entries.
	req.AddData(nl.NewRtAttr(nl.CTA_TUPLE_REPLY|unix.NLA_F_NESTED, a.get(nl.CTA_TUPLE_REPLY)))
	for _, kind := range []uint16{nl.CTA_ZONE, nl.CTA_ID} {
		if value := a.get(kind); value != nil {
			req.AddData(nl.NewRtAttr(int(kind), value))
		}
	}
	if _, err := req.Execute(unix.NETLINK_NETFILTER, 0); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// flushUntranslated has the kernel find and delete the untranslated connections to an IPv4 address. Unlike a list, that
// takes no lock for empty buckets, and is several times faster. Linux before 6.12 refuses the partial tuples.
func (c *Conn) flushUntranslated(to netip.Addr) error {
	const (
		ctaFilter, originalFields, replyFields = 25, 1, 2       // attributes
		source, destination                    = 1 << 0, 1 << 1 // fields to compare
	)
	req := conntrackRequest(c.slow, nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK, unix.AF_INET)
	for direction, field := range map[int]int{nl.CTA_TUPLE_ORIG: nl.CTA_IP_V4_DST, nl.CTA_TUPLE_REPLY: nl.CTA_IP_V4_SRC} {
		partial := nl.NewRtAttr(direction|unix.NLA_F_NESTED, nil)
		partial.AddRtAttr(nl.CTA_TUPLE_IP|unix.NLA_F_NESTED, nil).AddRtAttr(field, to.AsSlice())
		req.AddData(partial)
	}
	filter := nl.NewRtAttr(ctaFilter|unix.NLA_F_NESTED, nil)
	filter.AddRtAttr(originalFields, nl.Uint32Attr(destination))
	filter.AddRtAttr(replyFields, nl.Uint32Attr(source))
	req.AddData(filter)
	_, err := req.Execute(unix.NETLINK_NETFILTER, 0)
	return err
}

// conntrackRequest begins a request. Without sockets, it goes to the namespace of the calling thread.
func conntrackRequest(sockets map[int]*nl.SocketHandle, kind, flags int, family uint8) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	req.Sockets = sockets
	req.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: unix.NFNETLINK_V0})
	return req
}

// attributes is a list of netlink attributes. It is read in place, because a busy node lists many thousands.
type attributes []byte

// get returns the value of an attribute, or nil.
func (a attributes) get(kind uint16) attributes {
	for len(a) >= unix.NLA_HDRLEN {
		length := int(binary.NativeEndian.Uint16(a))
		if length < unix.NLA_HDRLEN || length > len(a) {
			break
		}
		if binary.NativeEndian.Uint16(a[2:])&nl.NLA_TYPE_MASK == kind {
			return a[unix.NLA_HDRLEN:length]
		}
		padded := (length + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		a = a[min(padded, len(a)):]
	}
	return nil
}

// number returns the value of a big-endian attribute, or 0.
func (a attributes) number(kind uint16) (n uint64) {
	for _, b := range a.get(kind) {
		n = n<<8 | uint64(b)
	}
	return n
}
