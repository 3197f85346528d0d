// SPDX-License-Identifier: Apache-2.0

// Package echo pings other hosts (ICMP echo). Their kernels reply, unless a firewall drops the packets.
package echo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/net/link"
)

// resendAfter is how long an answer may take before the request is sent again.
const resendAfter = 500 * time.Millisecond

// Ping sends echo requests from the namespace pinned at path, until all targets have
// answered or ctx ends. It returns the round-trip times of those that answered.
// Targets without a source of their family are left out.
func Ping(ctx context.Context, path string, sources, targets []netip.Addr) (map[netip.Addr]time.Duration, error) {
	took := map[netip.Addr]time.Duration{}
	var mu sync.Mutex
	var g errgroup.Group
	for _, source := range sources {
		var family []netip.Addr
		for _, t := range targets {
			if t.Is4() == source.Is4() {
				family = append(family, t)
			}
		}
		if len(family) == 0 {
			continue
		}
		g.Go(func() error {
			found, err := PingWithSize(ctx, path, source, family, 0)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(took, found)
			return err
		})
	}
	err := g.Wait()
	return took, err
}

// PingWithSize is [Ping] from one source. size is that of the packets on IPv4, with all headers. It is even, and
// 0 for small ones.
func PingWithSize(ctx context.Context, path string, source netip.Addr, targets []netip.Addr, size int) (map[netip.Addr]time.Duration, error) {
	conn, err := listen(ctx, path, source)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	// This makes reading end with ctx.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	r := newRound(source.Is4(), targets)
	r.size = size
	for len(r.sent) > 0 && ctx.Err() == nil {
		r.send(conn)
		if err := conn.SetReadDeadline(time.Now().Add(resendAfter)); err != nil {
			return nil, fmt.Errorf("wait for ping replies: %w", err)
		}
		if ctx.Err() != nil {
			break // ctx ended before the deadline was set, which would hide it
		}
		if err := r.read(conn); err != nil {
			return nil, err
		}
	}
	return r.took, nil
}

func listen(ctx context.Context, path string, source netip.Addr) (conn net.PacketConn, err error) {
	network := "ip4:icmp"
	if source.Is6() {
		network = "ip6:ipv6-icmp"
	}
	err = link.Within(path, func() (err error) {
		conn, err = new(net.ListenConfig).ListenPacket(ctx, network, source.String())
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open ping socket: %w", err)
	}
	return conn, nil
}

// The types of messages, and the length of their header.
const (
	request4, reply4 = 8, 0
	request6, reply6 = 128, 129
	header           = 8
	ipHeader         = 20
)

// round has the requests of one family that wait for answers.
type round struct {
	request, reply byte
	id             uint16
	size           int
	// sent are the times of the first requests to targets that have not answered.
	sent map[netip.Addr]time.Time
	took map[netip.Addr]time.Duration
}

func newRound(v4 bool, targets []netip.Addr) *round {
	r := &round{request: request6, reply: reply6, id: uint16(rand.Uint32()), sent: map[netip.Addr]time.Time{}, took: map[netip.Addr]time.Duration{}}
	if v4 {
		r.request, r.reply = request4, reply4
	}
	for _, t := range targets {
		r.sent[t] = time.Time{}
	}
	return r
}

// send sends a request to all targets that have not answered. Errors are ignored: the
// target does not answer then.
func (r *round) send(conn net.PacketConn) {
	for t, first := range r.sent {
		if first.IsZero() {
			r.sent[t] = time.Now()
		}
		_, _ = conn.WriteTo(r.message(), &net.IPAddr{IP: t.AsSlice(), Zone: t.Zone()})
	}
}

// message returns a request. The kernel fills in the checksum of IPv6 requests.
func (r *round) message() []byte {
	b := make([]byte, max(header+8, r.size-ipHeader))
	b[0] = r.request
	binary.BigEndian.PutUint16(b[4:], r.id)
	copy(b[header:], "skep")
	if r.request == request4 {
		binary.BigEndian.PutUint16(b[2:], checksum(b))
	}
	return b
}

// checksum returns the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	sum := uint32(0)
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	for sum>>16 != 0 {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// read reads answers until all have come, or it is time to send again.
func (r *round) read(conn net.PacketConn) error {
	b := make([]byte, 1500)
	for len(r.sent) > 0 {
		n, from, err := conn.ReadFrom(b)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read ping replies: %w", err)
		}
		r.record(b[:n], from)
	}
	return nil
}

// record notes the packet's answer, if it is one. The socket receives all ICMP packets
// of the namespace.
func (r *round) record(b []byte, from net.Addr) {
	ip, ok := from.(*net.IPAddr)
	if !ok || len(b) < header || b[0] != r.reply || binary.BigEndian.Uint16(b[4:]) != r.id {
		return
	}
	a, _ := netip.AddrFromSlice(ip.IP)
	a = a.Unmap()
	if first, waits := r.sent[a]; waits {
		r.took[a] = time.Since(first)
		delete(r.sent, a)
	}
}
