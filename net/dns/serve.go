// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/miekg/dns"

	"skep/store/pace"
)

// Limits for one container.
const (
	maxUDP          = 4096 // bytes of an answer over UDP that was not forwarded
	maxConnections  = 64   // at a time; more are closed at once
	maxInFlightEach = 256  // forwarded queries at a time; more fail at once
)

const (
	idleTimeout  = 10 * time.Second // of a connection, and for each message on it
	writeTimeout = 5 * time.Second
	// drainTimeout is how long forwarded queries may still take when the resolver ends.
	drainTimeout = time.Second
	// acceptPause is the pause after an error of a socket that may pass, such as too
	// many open files.
	acceptPause = 100 * time.Millisecond
)

// sockets are those of a name server, in its container's namespace.
type sockets struct {
	server     *server
	udp        *net.UDPConn
	tcp        *net.TCPListener
	port       uint16
	namespace  namespace
	generation uint32 // of the ruleset at which the table was last found unchanged

	connections chan struct{} // holds a value for each connection
	inFlight    chan struct{} // holds a value for each forwarded query
}

func (s *sockets) close() {
	if s.udp != nil {
		_ = s.udp.Close()
	}
	if s.tcp != nil {
		_ = s.tcp.Close()
	}
}

// serve answers queries until ctx ends or the sockets are closed.
func (s *sockets) serve(ctx context.Context) {
	defer s.close()
	answering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		_ = s.tcp.Close()
		_ = s.udp.SetReadDeadline(time.Now())
	})()
	var streams, forwards sync.WaitGroup
	streams.Go(func() { s.serveTCP(answering, &streams) })
	s.serveUDP(answering, &forwards)
	if ctx.Err() == nil {
		cancel() // the container has ended
	}
	// No other process can answer the queries that this one has read.
	defer time.AfterFunc(drainTimeout, cancel).Stop()
	forwards.Wait()
	cancel()
	streams.Wait()
}

func (s *sockets) serveUDP(ctx context.Context, running *sync.WaitGroup) {
	in := make([]byte, maxUDP)
	var q query
	for {
		n, from, err := s.udp.ReadFromUDPAddrPort(in)
		if errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		if err != nil {
			_ = pace.Pause(ctx, acceptPause) // or ctx has ended
			continue
		}
		reply, forward := s.answerLocally(&q, in[:n], true)
		if forward {
			s.forwardUDP(ctx, running, &q, from)
			continue
		}
		if reply != nil {
			_, _ = s.udp.WriteToUDPAddrPort(reply, from)
		}
	}
}

// answerLocally answers a packet from the State. forward is set if the query is to be
// forwarded. Invalid packets get neither.
func (s *sockets) answerLocally(q *query, packet []byte, datagram bool) (reply []byte, forward bool) {
	rcode, dropped := q.parse(packet)
	switch {
	case dropped:
		return nil, false
	case rcode != dns.RcodeSuccess:
		return q.fail(rcode), false
	}
	limit := maxMessage
	if datagram {
		limit = min(q.size, maxUDP)
	}
	reply = s.server.current().answer(q, limit)
	return reply, reply == nil
}

// forwardUDP forwards a query and sends the answer when it has come.
func (s *sockets) forwardUDP(ctx context.Context, running *sync.WaitGroup, q *query, from netip.AddrPort) {
	select {
	case s.inFlight <- struct{}{}:
	default:
		_, _ = s.udp.WriteToUDPAddrPort(q.fail(dns.RcodeServerFailure), from)
		return
	}
	packet := append([]byte(nil), q.packet...) // the buffer is reused for the next packet
	running.Go(func() {
		defer func() { <-s.inFlight }()
		_, _ = s.udp.WriteToUDPAddrPort(s.forward(ctx, packet, true), from)
	})
}

// forward returns the answer of other name servers, or an error answer.
func (s *sockets) forward(ctx context.Context, packet []byte, datagram bool) []byte {
	var q query
	q.parse(packet) // as before
	r, c := s.server.resolver, s.server.client.Load()
	var from string
	var servers []netip.AddrPort
	switch {
	case c.Internal:
	case len(c.Upstreams) > 0:
		from, servers = c.Namespace, c.Upstreams
	default:
		servers = r.cfg.Upstreams()
	}
	reply, err := r.forward.forward(ctx, from, servers, packet, !datagram)
	if err != nil {
		r.cfg.Logger.DebugContext(ctx, "upstream name servers did not respond", "container", s.server.id, "err", err)
		return q.fail(dns.RcodeServerFailure)
	}
	if datagram && len(reply) > q.size {
		return q.shorten(reply)
	}
	return reply
}

func (s *sockets) serveTCP(ctx context.Context, running *sync.WaitGroup) {
	for {
		conn, err := s.tcp.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			_ = pace.Pause(ctx, acceptPause) // or ctx has ended
			continue
		}
		select {
		case s.connections <- struct{}{}:
		default:
			_ = conn.Close()
			continue
		}
		running.Go(func() {
			defer func() { <-s.connections }()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			s.serveConn(ctx, conn)
			_ = conn.Close()
		})
	}
}

// serveConn answers the queries of a connection until the client closes it.
func (s *sockets) serveConn(ctx context.Context, conn net.Conn) {
	var q query
	var in []byte
	for {
		if conn.SetReadDeadline(time.Now().Add(idleTimeout)) != nil {
			return
		}
		var err error
		if in, err = readMessage(conn, in); err != nil {
			return
		}
		reply, forward := s.answerLocally(&q, in, false)
		if forward {
			reply = s.forwardTCP(ctx, &q)
		}
		if reply == nil || conn.SetWriteDeadline(time.Now().Add(writeTimeout)) != nil {
			return
		}
		if err := writeMessage(conn, reply); err != nil {
			return
		}
	}
}

func (s *sockets) forwardTCP(ctx context.Context, q *query) []byte {
	select {
	case s.inFlight <- struct{}{}:
	default:
		return q.fail(dns.RcodeServerFailure)
	}
	defer func() { <-s.inFlight }()
	return s.forward(ctx, q.packet, false)
}

// readMessage reads a message with its length before it. It uses b if it is large
// enough.
func readMessage(r io.Reader, b []byte) ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(length[:]))
	if cap(b) < n {
		b = make([]byte, n)
	}
	_, err := io.ReadFull(r, b[:n])
	return b[:n], err
}

// writeMessage writes a message with its length before it, in one piece.
func writeMessage(w io.Writer, message []byte) error {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(message)), uint16(len(message)))
	_, err := w.Write(append(b, message...))
	return err
}
