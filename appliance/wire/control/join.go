package control

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"

	"skep/appliance/wire"
	"skep/pki"
	"skep/pki/join"
)

// Join calls an anonymous route of the manager at addr for a machine that has only a join
// token. Nothing is sent before the manager has proved that its certificate leads to the
// root that the token names; if it does not, the error is a [FingerprintError].
func Join(ctx context.Context, addr string, token join.Token, path string, req, resp any) error {
	in := newLinks()
	defer in.closeAll()
	conn, err := shake(ctx, new(net.Dialer).DialContext, in, addr, joinTLS(token))
	if err == nil {
		err = callOnce(ctx, in, conn, path, req, resp)
	}
	if err != nil {
		return fmt.Errorf("join %s: %w", addr, err)
	}
	return nil
}

// CallAnonymous calls an anonymous route of a manager without the node's own certificate,
// as when that has expired. The manager's certificate is verified as in [Call].
func CallAnonymous[Req, Resp any](ctx context.Context, d *Dialer, to wire.Peer, path string, req *Req) (*Resp, error) {
	resp := new(Resp)
	if err := d.callAnonymous(ctx, to, path, req, resp); err != nil {
		return nil, err
	}
	return resp, nil
}

func (d *Dialer) callAnonymous(ctx context.Context, to wire.Peer, path string, req, resp any) error {
	addr, err := d.locate(to)
	if err != nil {
		return err
	}
	cfg := d.cfg.Identity().clientTLS(protoH2, to.NodeID)
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return new(tls.Certificate), nil }
	conn, err := d.shakeAny(ctx, d.links, wire.Peer{NodeID: to.NodeID, Addr: addr}, cfg)
	if err != nil {
		return err
	}
	return callOnce(ctx, d.links, conn, path, req, resp)
}

// CallUnverified is [CallAnonymous] without verifying the manager's certificate, which must only name that node of this
// swarm. runs says whether that manager has responded at all, also if the call fails. Anybody may have sent the response.
func CallUnverified[Req, Resp any](ctx context.Context, d *Dialer, to wire.Peer, path string, req *Req) (resp *Resp, runs bool, err error) {
	addr, err := d.locate(to)
	if err != nil {
		return nil, false, err
	}
	cfg := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protoH2}, InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if n, _ := pki.Subject(cs.PeerCertificates[0]); n.ID != to.NodeID || n.Cluster != d.cfg.Identity().Cluster {
				return fmt.Errorf("the server is not node %s of this swarm", to.NodeID)
			}
			return nil
		},
	}
	// The address book is only read: an unverified answer must not make an address the preferred one.
	addrs := []string{addr}
	if d.cfg.Book != nil {
		addrs = d.cfg.Book().Addresses(wire.Peer{NodeID: to.NodeID, Addr: addr})
	}
	conn, _, err := firstOf(ctx, addrs, func(ctx context.Context, addr string) (*tls.Conn, error) {
		return shake(ctx, d.cfg.Dial, d.links, addr, cfg)
	})
	if err != nil {
		return nil, errors.Is(err, ErrUnready), err
	}
	resp = new(Resp)
	return resp, true, callOnce(ctx, d.links, conn, path, req, resp)
}

// callOnce makes an anonymous call, and closes the connection.
func callOnce(ctx context.Context, in *links, conn *tls.Conn, path string, req, resp any) error {
	l := linkOf(conn)
	defer l.Close()
	if !in.admit(l, pki.Node{}, nil, protoH2, anonymousLife) {
		return errClosed
	}
	cc, err := speakH2(ctx, conn, 0)
	if err != nil {
		return err
	}
	return exchange(ctx, path, req, resp, func(r *http.Request) (*http.Response, error) {
		if err := address(r, Anonymous.prefix()); err != nil {
			return nil, err
		}
		return roundTrip(cc, r)
	})
}
