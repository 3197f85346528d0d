package logs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"skep/exec/logconfig"
)

const (
	dialTimeout  = 5 * time.Second
	closeTimeout = time.Second
	maxPEM       = 4 << 20
)

// Connect connects to the receiver, unless there is a connection that can be used.
func (s *Sender) Connect(ctx context.Context) (err error) {
	r := &s.cfg.Receiver
	if s.conn != nil && !hungUp(s.conn) && (r.Reconnect == 0 || time.Since(s.connected) < r.Reconnect) {
		return nil
	}
	s.Close()
	s.conn, err = dial(ctx, r)
	s.connected = time.Now()
	return err
}

// Close closes the connection. The next line makes a new one.
func (s *Sender) Close() {
	if s.conn == nil {
		return
	}
	// A TLS server sends session tickets. Closing with unread input resets the connection, and
	// the receiver loses lines.
	if t, ok := s.conn.(*tls.Conn); ok && t.CloseWrite() == nil && t.SetReadDeadline(deadline(closeTimeout)) == nil {
		_, _ = io.Copy(io.Discard, t)
	}
	s.conn.Close()
	s.conn = nil
}

func dial(ctx context.Context, r *logconfig.Receiver) (net.Conn, error) {
	d := &net.Dialer{Timeout: dialTimeout}
	if r.TLS {
		cfg, err := tlsConfig(r)
		if err != nil {
			return nil, err
		}
		return (&tls.Dialer{NetDialer: d, Config: cfg}).DialContext(ctx, r.Network, r.Address)
	}
	conn, err := d.DialContext(ctx, r.Network, r.Address)
	if errors.Is(err, unix.EPROTOTYPE) { // /dev/log is of either type
		return d.DialContext(ctx, "unixgram", r.Address)
	}
	return conn, err
}

// refuser returns the TCP address that has refused a connection, or the zero address for any other error.
func refuser(err error) netip.AddrPort {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || !errors.Is(err, unix.ECONNREFUSED) {
		return netip.AddrPort{}
	}
	address, _ := op.Addr.(*net.TCPAddr) // nil gives the zero address
	return address.AddrPort()
}

// hungUp reports whether the receiver has closed the connection. The first write after that
// would succeed, and its line be lost.
func hungUp(conn net.Conn) bool {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return true
	}
	p := []unix.PollFd{{Events: unix.POLLRDHUP}}
	err = raw.Control(func(fd uintptr) {
		p[0].Fd = int32(fd)
		_, _ = unix.Poll(p, 0)
	})
	return err != nil || p[0].Revents&unix.POLLRDHUP != 0
}

// tlsConfig reads the files for each connection, so that renewed ones are used.
func tlsConfig(r *logconfig.Receiver) (*tls.Config, error) {
	cfg := &tls.Config{InsecureSkipVerify: r.SkipVerify}
	if r.CA != "" {
		ca, err := readPEM(r.CA)
		if err != nil {
			return nil, err
		}
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%s contains no PEM certificate", r.CA)
		}
	}
	if r.Cert == "" {
		return cfg, nil
	}
	cert, certErr := readPEM(r.Cert)
	key, keyErr := readPEM(r.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("read %s and %s: %w", r.Cert, r.Key, err)
	}
	cfg.Certificates = []tls.Certificate{pair}
	return cfg, nil
}

// readPEM reads a file that may have a byte-order mark or be in UTF-16.
func readPEM(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(transform.NewReader(io.LimitReader(f, maxPEM), unicode.BOMOverride(transform.Nop)))
}
