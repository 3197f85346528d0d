package front

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/config"
	"skep/appliance/nodefile/apply"
	"skep/appliance/users"
)

// front has the listeners of the node's API, and its gate checks each request. Two sources say how the API is served
// on TCP: the admin section of the node file, and the view of the swarm's users that the leader sends ([users.View]).
// The view can add trusted authorities and host names, and ask for a TCP listener on a node whose file has none.
// Either source can change while the node runs. This file merges the two, and opens and closes that extra listener.

// frontTLS has the latest input from both sources, and the extra listener.
type frontTLS struct {
	mu sync.Mutex
	// file is nil until the node file has been applied. hosts are the names for the node's certificate, and own
	// returns the certificate that the node makes for itself: see [apply.ServerTLS].
	file  *config.Admin
	hosts []string
	own   func() (tls.Certificate, error)
	view  users.View
	// listener is the one that the swarm has asked for, at port, or nil.
	listener net.Listener
	port     string
	// opened passes each such listener to [Front.ServeUsers].
	opened chan net.Listener
}

// SetCertificates applies the admin section of the node file. It keeps the former certificates if the new ones cannot
// be read.
func (f *Front) SetCertificates(ctx context.Context, a config.Admin, hosts []string, own func() (tls.Certificate, error)) error {
	f.tcp.mu.Lock()
	defer f.tcp.mu.Unlock()
	a.Listen = f.Config.Listen // changed listeners take effect only in the next process
	f.tcp.file = &a
	f.tcp.hosts = hosts
	f.tcp.own = sync.OnceValues(own) // clients pin this certificate, so a new view must not cause another
	port, err := f.setTLS()
	if err == nil {
		_ = f.listenForUsers(ctx, port) // an error is not the file's fault, and [Front.SetUsers] reports it
	}
	return err
}

// SetUsers applies the leader's view of the swarm's users.
func (f *Front) SetUsers(ctx context.Context, v users.View) error {
	f.tcp.mu.Lock()
	defer f.tcp.mu.Unlock()
	authorityWithdrawn := f.tcp.view.Authority != "" && f.tcp.view.Authority != v.Authority
	f.tcp.view = v
	if f.tcp.file == nil {
		return errors.New("the node file is not applied yet")
	}
	port, err := f.setTLS()
	if err != nil {
		if authorityWithdrawn { // the former TLS settings still trust that authority, so admit nobody
			f.Gate.SetTLS(nil)
		}
		return err
	}
	return f.listenForUsers(ctx, port)
}

// setTLS configures the gate from both sources. It returns the port of the extra listener, or "" if none is needed.
func (f *Front) setTLS() (port string, err error) {
	t := &f.tcp
	section, port := t.view.Extend(*t.file)
	hosts := slices.Concat(t.hosts, section.Hosts[len(t.file.Hosts):])
	c, err := apply.ServerTLS(section, f.Identity(), hosts, t.own)
	if err != nil {
		return "", err
	}
	f.Gate.SetHosts(hosts)
	f.Gate.SetTLS(c)
	return port, nil
}

// listenForUsers opens the listener that the swarm asks for, or closes it if port is empty.
func (f *Front) listenForUsers(ctx context.Context, port string) error {
	t := &f.tcp
	if t.port == port {
		return nil
	}
	if t.listener != nil {
		_ = t.listener.Close()
		t.listener, t.port = nil, ""
	}
	select {
	case <-t.opened: // ServeUsers has not taken the former listener; make room for the next one
	default:
	}
	if port == "" {
		return nil
	}
	opened, err := admin.Listen(ctx, admin.ListenConfig{Endpoints: []admin.Endpoint{{Network: "tcp", Address: ":" + port}}, TLS: f.Gate.TLS()})
	if err != nil {
		return err
	}
	t.listener, t.port = opened[0], port
	t.opened <- t.listener
	return nil
}

// ForUsers returns the address of the listener that the swarm has asked for, if it is open.
func (f *Front) ForUsers() []config.Listener {
	f.tcp.mu.Lock()
	defer f.tcp.mu.Unlock()
	if f.tcp.listener == nil {
		return nil
	}
	return []config.Listener{{Network: "tcp", Address: ":" + f.tcp.port}}
}

// ServeUsers is [Front.Serve] for the listeners that the swarm asks for.
func (f *Front) ServeUsers(ctx context.Context, answered func()) error {
	g, ctx := errgroup.WithContext(ctx)
	for {
		select {
		case <-ctx.Done():
			return g.Wait()
		case l := <-f.tcp.opened:
			g.Go(func() error { return f.serve(ctx, []net.Listener{lingering{l, ctx.Done()}}, answered) })
		}
	}
}

// lingering is a listener that can be closed without stopping its server: Accept then blocks until stopped is closed.
// The extra listener is closed when the node leaves its swarm, and the admin who asked for that must still get the
// reply. The gate refuses further requests.
type lingering struct {
	net.Listener
	stopped <-chan struct{}
}

func (l lingering) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		<-l.stopped
		return nil, http.ErrServerClosed
	}
	return conn, err
}

// Close ignores that the listener may be closed already.
func (l lingering) Close() error {
	_ = l.Listener.Close()
	return nil
}
