package admin

import (
	"fmt"
	"net"
	"strconv"

	"github.com/mdlayher/vsock"
	"golang.org/x/sys/unix"
)

// vsockListener accepts only connections from the hypervisor.
type vsockListener struct{ net.Listener }

func listenVsock(port string) (net.Listener, error) {
	n, err := strconv.ParseUint(port, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("port %q: %w", port, err)
	}
	l, err := vsock.ListenContextID(unix.VMADDR_CID_ANY, uint32(n), nil)
	if err != nil {
		return nil, err
	}
	return vsockListener{l}, nil
}

func (l vsockListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if peer, ok := vsockPeer(c.RemoteAddr()); ok {
			return &identifiedConn{Conn: c, peer: peer}, nil
		}
		_ = c.Close()
	}
}

// vsockPeer returns the principal of a vsock connection. Only the hypervisor is
// accepted: not this guest itself, nor its siblings or nested guests. On the
// hypervisor, as here, only root can use ports below 1024.
func vsockPeer(addr net.Addr) (Principal, bool) {
	a, ok := addr.(*vsock.Addr)
	if !ok || a.ContextID != vsock.Host {
		return Principal{}, false
	}
	p := Principal{Name: "hypervisor", Transport: "vsock", Detail: a.String(), Role: Viewer}
	if a.Port < 1024 {
		p.Role = Admin
	}
	return p, true
}
