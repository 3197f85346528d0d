package control_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// memory is a network without sockets, which would keep synctest's clock from advancing.
type memory struct {
	lastPort  atomic.Int32
	listeners sync.Map // *bufconn.Listener by address
}

// networks has the *memory of each test that has called inMemory.
var networks sync.Map

// inMemory gives all ports and dialers of a test in a synctest bubble a network in memory. Its time limits are then
// exact, however busy the machine is.
func inMemory(t *testing.T) {
	t.Helper()
	networks.Store(t, new(memory))
	t.Cleanup(func() {
		networks.Delete(t)
		time.Sleep(time.Minute) // goroutines that wait for a timeout finish
	})
}

func (m *memory) newAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(m.lastPort.Add(1))}
}

// listen returns a listener on the test's network, and its address.
func listen(tb testing.TB) (net.Listener, string) {
	tb.Helper()
	if m, ok := networks.Load(tb); ok {
		ln := bufconn.Listen(1 << 20)
		addr := m.(*memory).newAddr().String()
		m.(*memory).listeners.Store(addr, ln)
		return ln, addr
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	return ln, ln.Addr().String()
}

// dialOf returns DialerConfig.Dial for the test's network.
func dialOf(tb testing.TB) func(context.Context, string, string) (net.Conn, error) {
	tb.Helper()
	if m, ok := networks.Load(tb); ok {
		return m.(*memory).dial
	}
	return nil
}

func (m *memory) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	ln, ok := m.listeners.Load(addr)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := ln.(*bufconn.Listener).DialContext(ctx)
	if err != nil {
		return nil, err
	}
	return addressed{conn, m.newAddr()}, nil
}

// addressed is a connection with a local address of its own.
type addressed struct {
	net.Conn
	local net.Addr
}

func (a addressed) LocalAddr() net.Addr { return a.local }
