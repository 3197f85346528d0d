package control

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"time"

	"skep/appliance/wire"
	"skep/pki"
)

// A leader has a session with every node. In a stream of HTTP/2 each takes three more
// goroutines, their buffers, and a turn of each for every heartbeat. So a session is a connection
// of its own. The hello opens it. After the answer comes one more frame: empty, or the leader to
// call instead.

// SessionPath is the [Stream] that carries a session if one side does not offer protoSession. A node that is too old
// needs it to learn that it is refused, and to count as away.
const SessionPath = "/session"

// Sessions serves the sessions of workers and managers.
type Sessions struct {
	// Redirect returns nil if this manager takes sessions now.
	Redirect func() *NotLeader
	// Serve holds one session. conn is closed when it returns.
	Serve func(ctx context.Context, conn net.Conn, from pki.Node) error
}

// welcomeSession answers a node's hello, and returns conn if the session begins.
func (p *Port) welcomeSession(conn *tls.Conn, class Class) (*tls.Conn, error) {
	if err := conn.SetDeadline(time.Now().Add(shakeTime)); err != nil {
		return nil, err
	}
	l := linkOf(conn)
	err := p.cfg.Identity().answer(conn, l.node, func() error {
		if now := p.authorize(l); now != class || class != Worker && class != Manager {
			return denied(l.node, now)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if other := p.cfg.Sessions.Redirect(); other != nil {
		_ = writeFrame(conn, other.Leader) // the node tries the next manager anyway
		return nil, other
	}
	if err := writeFrame(conn, nil); err != nil {
		return nil, err
	}
	return conn, nil
}

func (p *Port) serveSession(ctx context.Context, conn *tls.Conn) {
	s := session{conn}
	defer s.Close()
	if err := s.SetDeadline(time.Time{}); err == nil {
		_ = p.cfg.Sessions.Serve(ctx, s, linkOf(conn).node) // it logs what matters
	}
}

// session is a TLS connection that is closed below its TLS.
type session struct{ *tls.Conn }

func (s session) Close() error { return s.NetConn().Close() }

// Session begins a session with the leader. Another manager answers with [NotLeader]. ctx applies
// to the opening only. The caller has to notice when a manager whose machine runs stops answering.
func (d *Dialer) Session(ctx context.Context, to wire.Peer) (net.Conn, error) {
	id := d.cfg.Identity()
	conn, err := d.connect(ctx, id, d.links, protoSession, to.NodeID, to.Addr)
	if err != nil {
		return nil, err
	}
	if linkOf(conn).proto == protoH2 {
		return id.sessionStream(ctx, conn, to.NodeID)
	}
	s := session{conn}
	ctx, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	if err = id.openSession(s, to.NodeID); !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("open session: %w", err)
	}
	keepAlive(linkOf(conn).Conn)
	return s, nil
}

func (i *Identity) openSession(conn net.Conn, to string) error {
	if err := i.greet(conn, to); err != nil {
		return err
	}
	b, err := readFrame(conn)
	if err != nil || len(b) == 0 {
		return err
	}
	return parseLeader(b)
}

// keepAlive lets the kernel notice a lost manager as soon as pings would, also if heartbeats are
// rare.
func keepAlive(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: pingAfter, Interval: time.Second, Count: int(pingTime / time.Second)})
	}
}

// sessionStream begins a session in HTTP/2. The connection ends with it.
func (i *Identity) sessionStream(ctx context.Context, conn *tls.Conn, to string) (net.Conn, error) {
	cc, err := i.reserveH2(ctx, conn)
	if err != nil {
		return nil, err
	}
	defer retire(cc)
	return openStream(ctx, SessionPath, "", func(req *http.Request) (*http.Response, *link, error) {
		resp, err := i.request(cc, linkOf(conn), to, req)
		return resp, linkOf(conn), err
	})
}
