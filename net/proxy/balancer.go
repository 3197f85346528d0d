package proxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// Behind an external load balancer, all connections come from the balancer's address. With the PROXY protocol, the
// balancer sends the real client's address in a header before the first byte, as text (version 1) or in binary (version
// 2). This file reads that header, and answers the balancer's health checks.

// The beginnings of the two versions of the PROXY protocol's header.
const (
	textSignature   = "PROXY "
	binarySignature = "\r\n\r\n\x00\r\nQUIT\n"
	maxTextHeader   = 107
)

var (
	errNoHeader  = errors.New("missing PROXY protocol header")
	errBadHeader = errors.New("invalid PROXY protocol header")
)

// admitBalanced reads the PROXY header of a connection from a balancer, and then serves the connection as one from the
// client that the header names.
func (s *Server) admitBalanced(ctx context.Context, c *conn) {
	defer context.AfterFunc(ctx, func() { _ = c.TCPConn.Close() })()
	_ = c.SetReadDeadline(time.Now().Add(s.limits.Header))
	r := bufio.NewReaderSize(c.TCPConn, 256)
	source, err := readSource(r)
	_ = c.SetReadDeadline(time.Time{})
	c.early, _ = r.Peek(r.Buffered()) // bytes that were read beyond the header
	c.headless = errors.Is(err, errNoHeader)
	c.ofBalancer = !source.IsValid()
	tlsWithoutHeader := c.headless && c.secure
	if errors.Is(err, errBadHeader) || tlsWithoutHeader {
		s.journal.turnAway(RefusedBalancer, c.peer.String())
	}
	// Plain HTTP without the header goes on to serve, which answers an ACME challenge or explains the refusal.
	plainWithoutHeader := c.headless && !c.secure
	if err != nil && !plainWithoutHeader { // also a health check that only connects
		_ = c.Close()
		return
	}
	if source.IsValid() {
		// The connection now counts against the client's limit, and no longer against the balancer's.
		s.conns.leave(c.client)
		c.peer = source
		if !s.count(c) {
			return
		}
	}
	s.serveWeb(c)
}

// readSource reads a header of the PROXY protocol, and returns the client's address. That is the zero value
// for a connection of the balancer's own. With errNoHeader it has consumed nothing.
func readSource(r *bufio.Reader) (netip.Addr, error) {
	start, err := r.Peek(len(textSignature)) // no request and no handshake is shorter
	switch {
	case err != nil:
		return netip.Addr{}, err
	case string(start) == textSignature:
		return readText(r)
	case strings.HasPrefix(binarySignature, string(start)):
		return readBinary(r)
	}
	return netip.Addr{}, errNoHeader
}

// readText reads a header of version 1: "PROXY TCP4 SOURCE DESTINATION SOURCE-PORT DESTINATION-PORT\r\n".
func readText(r *bufio.Reader) (none netip.Addr, err error) {
	line, err := r.ReadSlice('\n')
	if err != nil || len(line) > maxTextHeader || !bytes.HasSuffix(line, []byte("\r\n")) {
		return none, errBadHeader
	}
	fields := strings.Split(string(line[:len(line)-2]), " ")
	if fields[1] == "UNKNOWN" {
		return none, nil
	}
	if len(fields) != 6 {
		return none, errBadHeader
	}
	source, err := netip.ParseAddr(fields[2])
	fitsFamily := (fields[1] == "TCP4" && source.Is4()) || fields[1] == "TCP6"
	if err != nil || !fitsFamily || source.Zone() != "" {
		return none, errBadHeader
	}
	return source.Unmap(), nil
}

// readBinary reads a header of version 2. It has 12 bytes of signature, a command, an address family, and the length of
// the rest, which begins with the client's address.
func readBinary(r *bufio.Reader) (source netip.Addr, err error) {
	const local, proxied = 0x20, 0x21 // commands: the balancer's own connection, or a client's
	const tcp4, tcp6 = 0x11, 0x21     // families
	var head [16]byte
	if _, err = io.ReadFull(r, head[:]); err != nil || string(head[:12]) != binarySignature {
		return source, errBadHeader
	}
	command, family, length := head[12], head[13], int(binary.BigEndian.Uint16(head[14:]))
	if command != local && command != proxied {
		return source, errBadHeader
	}
	if size := map[byte]int{tcp4: 4, tcp6: 16}[family]; command == proxied && size > 0 {
		address, err := r.Peek(size)
		if err != nil || length < 2*size+4 { // two addresses and two ports
			return source, errBadHeader
		}
		source, _ = netip.AddrFromSlice(address)
	}
	if _, err = r.Discard(length); err != nil {
		return netip.Addr{}, errBadHeader
	}
	return source.Unmap(), nil
}

// checksHealth reports whether a request is a balancer's health check: it asks for the health path at an IP
// address, or at a host that has no site. At a site's host name, that path is routed like any other.
func (x *exchange) checksHealth() bool {
	if x.log.Path != x.state.healthPath {
		return false
	}
	name, _, _ := splitHost(x.r.Host)
	_, err := netip.ParseAddr(name)
	return err == nil || x.state.table.site(name) == nil
}

// tellHealth answers a balancer's health check. It is not logged, because such checks would crowd out the real requests.
func (x *exchange) tellHealth() {
	x.unlogged = true
	x.w.Header().Set("Cache-Control", "no-store")
	if x.server.stale.found.Load() {
		x.reply(http.StatusServiceUnavailable, "out of date\n")
		return
	}
	x.reply(http.StatusOK, "ok\n")
}
