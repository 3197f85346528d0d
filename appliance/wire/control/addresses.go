package control

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"skep/appliance/wire"
)

// headStart is how long the first address of a manager is tried alone.
const headStart = time.Second

// AddressBook has all addresses of the managers. The advertised one may be private, or out of date.
type AddressBook interface {
	// Addresses returns to.Addr and the manager's other addresses, the most promising first.
	Addresses(to wire.Peer) []string
	// Answered notes that a manager has shown its certificate at at.Addr, which has led to ip.
	Answered(at wire.Peer, ip netip.Addr)
}

// shakeAny returns a connection to the first address of a manager at which the handshake succeeds. That TCP
// connects is not enough: in another network, another machine may have the manager's private address.
func (d *Dialer) shakeAny(ctx context.Context, in *links, to wire.Peer, cfg *tls.Config) (*tls.Conn, error) {
	if d.cfg.Book == nil {
		return shake(ctx, d.cfg.Dial, in, to.Addr, cfg)
	}
	book := d.cfg.Book()
	conn, addr, err := firstOf(ctx, book.Addresses(to), func(ctx context.Context, addr string) (*tls.Conn, error) {
		return shake(ctx, d.cfg.Dial, in, addr, cfg)
	})
	if err != nil {
		return nil, err
	}
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // it is one of TCP
	book.Answered(wire.Peer{NodeID: to.NodeID, Addr: addr}, remote.Addr().Unmap())
	return conn, nil
}

// firstOf dials the first address, and all others once that has failed or has had its head start.
func firstOf(ctx context.Context, addrs []string, dial func(context.Context, string) (*tls.Conn, error)) (*tls.Conn, string, error) {
	type outcome struct {
		conn *tls.Conn
		addr string
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alone, admitOthers := context.WithTimeout(ctx, headStart)
	defer admitOthers()
	outcomes := make(chan outcome)
	for i, addr := range addrs {
		go func() {
			if i > 0 {
				<-alone.Done()
			}
			conn, err := dial(ctx, addr)
			outcomes <- outcome{conn, addr, err}
		}()
	}
	var first outcome
	var errs []error
	for range addrs {
		switch o := <-outcomes; {
		case o.err != nil:
			errs = append(errs, o.err)
			admitOthers()
		case first.conn == nil:
			first = o
			cancel()
		default:
			_ = linkOf(o.conn).Close()
		}
	}
	if first.conn == nil {
		return nil, "", errors.Join(errs...)
	}
	return first.conn, first.addr, nil
}
