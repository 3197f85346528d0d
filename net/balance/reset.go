// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"skep/net/link"
)

// provokeResets makes clients see a reset on TCP connections whose backend was removed.
//
// A client that waits for an answer sends nothing, so it would never learn that its connection is gone. We cannot send
// the reset ourselves, because it needs a sequence number that we do not know. But a client answers a stray SYN-ACK with
// an ACK (RFC 5961, section 4). That ACK reaches a host that does not know the connection, and that host replies with a
// valid reset. Unlike a stray ACK, a SYN-ACK also passes the connection tracking on the way to the client, whatever its
// numbers are.
func provokeResets(flows []link.Flow) error {
	var v4, v6 []link.Flow
	for _, f := range flows {
		if f.Client.Addr().Is6() {
			v6 = append(v6, f)
		} else {
			v4 = append(v4, f)
		}
	}
	return errors.Join(sendSynAcks(unix.AF_INET, v4), sendSynAcks(unix.AF_INET6, v6))
}

func sendSynAcks(family int, flows []link.Flow) error {
	if len(flows) == 0 {
		return nil
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	// Packets count against the buffer while they wait for a neighbour's address.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, max(len(flows), 256)<<10)
	for _, f := range flows {
		var to unix.Sockaddr = &unix.SockaddrInet6{Addr: f.Client.Addr().As16()}
		if family == unix.AF_INET {
			to = &unix.SockaddrInet4{Addr: f.Client.Addr().As4()}
		}
		err = cmp.Or(err, unix.Sendto(fd, synAck(f), 0, to)) // the others are tried all the same
	}
	return err
}

// synAck returns an IP packet with a SYN-ACK from a flow's destination to its client.
func synAck(f link.Flow) []byte {
	const (
		size  = 20   // of a TCP header without options
		hops  = 64   // the time to live
		flags = 0x12 // SYN and ACK
	)
	addresses := slices.Concat(f.Destination.Addr().AsSlice(), f.Client.Addr().AsSlice())
	tcp := make([]byte, size)
	binary.BigEndian.PutUint16(tcp, f.Destination.Port())
	binary.BigEndian.PutUint16(tcp[2:], f.Client.Port())
	tcp[12] = size / 4 << 4 // the header's length in words
	tcp[13] = flags
	binary.BigEndian.PutUint16(tcp[16:], checksum(slices.Concat(addresses, []byte{0, unix.IPPROTO_TCP, 0, size}, tcp)))
	if f.Client.Addr().Is6() {
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, size, unix.IPPROTO_TCP, hops}, addresses, tcp)
	}
	// The kernel fills in the header's length, ID and checksum.
	return slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, hops, unix.IPPROTO_TCP, 0, 0}, addresses, tcp)
}

// checksum returns the checksum of RFC 1071 for an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
