// SPDX-License-Identifier: Apache-2.0

package link

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Socket is a TCP socket that listens, or a UDP socket that is not connected.
type Socket struct {
	UDP bool
	At  netip.AddrPort
	// Device is the index of the device that it is bound to, or 0.
	Device int
	Inode  uint32
}

// Sockets returns the namespace's sockets that wait for clients. One for both IPv4 and IPv6 is listed twice.
// /proc/net does not tell those apart, and has a line for each connection too.
func Sockets() (all []Socket, err error) {
	const stateClose, stateListen = 7, 10
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, fmt.Errorf("list sockets: %w", err)
	}
	defer func() { _ = conn.Close() }()
	for protocol, state := range map[byte]int{unix.IPPROTO_TCP: stateListen, unix.IPPROTO_UDP: stateClose} {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			request := [56]byte{family, protocol} // struct inet_diag_req_v2
			binary.NativeEndian.PutUint32(request[4:], 1<<state)
			replies, err := conn.Execute(netlink.Message{
				Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request[:],
			})
			if err != nil {
				return nil, fmt.Errorf("list sockets, which needs the kernel's tcp_diag and udp_diag: %w", err)
			}
			for _, m := range replies {
				all = append(all, decodeSocket(m.Data, protocol == unix.IPPROTO_UDP)...)
			}
		}
	}
	return all, nil
}

func decodeSocket(data []byte, udp bool) []Socket {
	const attributeV6Only = 11
	var m struct { // inet_diag_msg
		Family     uint8
		_          [3]byte
		Port, _    [2]byte
		Address, _ [16]byte
		Device     uint32
		_          [6]uint32
		Inode      uint32
	}
	size, err := binary.Decode(data, binary.NativeEndian, &m)
	if err != nil {
		return nil // the end of an empty list
	}
	at := func(a netip.Addr) Socket {
		return Socket{UDP: udp, At: netip.AddrPortFrom(a, binary.BigEndian.Uint16(m.Port[:])), Device: int(m.Device), Inode: m.Inode}
	}
	if m.Family == unix.AF_INET {
		return []Socket{at(netip.AddrFrom4([4]byte(m.Address[:4])))}
	}
	address := netip.AddrFrom16(m.Address).Unmap()
	attributes, err := netlink.NewAttributeDecoder(data[size:])
	for err == nil && attributes.Next() {
		if address == netip.IPv6Unspecified() && attributes.Type() == attributeV6Only && attributes.Uint8() == 0 {
			return []Socket{at(netip.IPv4Unspecified()), at(address)}
		}
	}
	return []Socket{at(address)}
}
