// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/miekg/dns"

	"skep/net/link"
)

// dialer connects to a name server by udp or tcp.
type dialer func(ctx context.Context, network string, u upstream) (net.Conn, error)

// dialUpstream opens the connection in the upstream's namespace.
func dialUpstream(ctx context.Context, network string, u upstream) (conn net.Conn, err error) {
	var d net.Dialer
	if u.namespace == "" {
		return d.DialContext(ctx, network, u.server.String())
	}
	err = link.Within(u.namespace, func() error {
		conn, err = d.DialContext(ctx, network, u.server.String())
		return err
	})
	return conn, err
}

// buffers are for datagrams, whose length is known only after they were read.
var buffers = sync.Pool{New: func() any { return new([maxMessage]byte) }}

// exchange sends a query to one server, by UDP, and again by TCP if the answer was
// truncated. If stream is set it uses only TCP.
func (f *forwarder) exchange(ctx context.Context, u upstream, packet []byte, stream bool) ([]byte, error) {
	if !stream {
		reply, err := f.exchangeOver(ctx, "udp", u, packet)
		if err != nil || binary.BigEndian.Uint16(reply[2:])&flagTruncated == 0 {
			return reply, err
		}
		if whole, err := f.exchangeOver(ctx, "tcp", u, packet); err == nil {
			return whole, nil
		}
		return reply, nil // the client can try TCP itself
	}
	return f.exchangeOver(ctx, "tcp", u, packet)
}

func (f *forwarder) exchangeOver(ctx context.Context, network string, u upstream, packet []byte) ([]byte, error) {
	reply, err := f.sendQuery(ctx, network, u, packet)
	if err != nil {
		return nil, fmt.Errorf("query %s by %s: %w", u.server, network, err)
	}
	return reply, nil
}

// sendQuery sends the packet with a random ID and reads until the answer comes. The
// answer has the client's ID.
func (f *forwarder) sendQuery(ctx context.Context, network string, u upstream, packet []byte) ([]byte, error) {
	conn, err := f.dial(ctx, network, u)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	ours := bytes.Clone(packet)
	_, _ = rand.Read(ours[:2]) // never fails
	read, write := readDatagram, writeDatagram
	if network == "tcp" {
		read, write = readStream, writeStream
	}
	if err := write(conn, ours); err != nil {
		return nil, err
	}
	for {
		reply, err := read(conn)
		if err != nil {
			return nil, err
		}
		if answers(ours, reply) {
			copy(reply, packet[:2])
			return reply, nil
		}
		if network == "tcp" {
			return nil, errors.New("the DNS response does not match the query")
		}
	}
}

// answers reports whether a packet is the answer to a query: it has the same ID and
// the same question, ignoring case. An error may have no question.
func answers(sent, reply []byte) bool {
	if len(reply) < headerLen || !bytes.Equal(sent[:2], reply[:2]) || reply[2]&(flagResponse>>8) == 0 {
		return false
	}
	var q, r query
	if _, dropped := q.parse(sent); dropped {
		return false
	}
	r.packet = reply
	switch binary.BigEndian.Uint16(reply[4:]) {
	case 0:
		rcode := int(reply[3] & 0xf)
		return rcode == dns.RcodeFormatError || rcode == dns.RcodeNotImplemented || rcode == dns.RcodeServerFailure || rcode == dns.RcodeRefused
	case 1:
		_, ok := r.question()
		return ok && bytes.Equal(q.name, r.name) && q.kind == r.kind && q.class == r.class
	}
	return false
}

func readDatagram(conn net.Conn) ([]byte, error) {
	b := buffers.Get().(*[maxMessage]byte)
	defer buffers.Put(b)
	n, err := conn.Read(b[:])
	return bytes.Clone(b[:n]), err
}

func writeDatagram(conn net.Conn, b []byte) error {
	_, err := conn.Write(b)
	return err
}

func readStream(conn net.Conn) ([]byte, error)  { return readMessage(conn, nil) }
func writeStream(conn net.Conn, b []byte) error { return writeMessage(conn, b) }

// shorten truncates an answer to the size that the client accepts.
func (q *query) shorten(reply []byte) []byte {
	var m dns.Msg
	if m.Unpack(reply) == nil {
		m.Truncate(q.size)
		// The library accepts some damaged records, and then writes what it cannot read.
		if b, err := m.Pack(); err == nil && len(b) <= q.size && m.Unpack(b) == nil {
			return b
		}
	}
	empty := q.reply(dns.RcodeSuccess)
	empty.Truncated = true
	return pack(empty)
}
