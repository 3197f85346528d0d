package wireguard

import (
	"reflect"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/conn"
)

// bind is wireguard-go's pair of UDP sockets, with a workaround for a bug in [conn.StdNetBind.Send].
//
// That method keeps destination addresses in a pool. After an entry has held an IPv4 address, it copies only four
// bytes of an IPv6 address into it, and the packet goes to the wrong host. The pool is private, so each family sends
// through its own copy of the StdNetBind, which has the same sockets and a separate pool.
//
// With a bind of another type, wireguard-go does not watch routes to reset the source addresses of peers. It pins those
// only before Linux 5.12, where its timers then reset them after 15 seconds.
type bind struct {
	// Bind owns the sockets and receives. It never sends, so each copy starts with an empty pool of addresses.
	conn.Bind
	sender4, sender6 atomic.Pointer[conn.StdNetBind]
}

func newBind() *bind {
	b := &bind{Bind: conn.NewStdNetBind()}
	b.copySenders()
	return b
}

// Open implements [conn.Bind].
func (b *bind) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	defer b.copySenders()
	return b.Bind.Open(port)
}

// copySenders also copies a mutex, which go vet forbids in an assignment. Nothing holds it before Open has returned.
func (b *bind) copySenders() {
	for _, sender := range []*atomic.Pointer[conn.StdNetBind]{&b.sender4, &b.sender6} {
		clone := new(conn.StdNetBind)
		reflect.ValueOf(clone).Elem().Set(reflect.ValueOf(b.Bind).Elem())
		sender.Store(clone)
	}
}

// Send implements [conn.Bind].
func (b *bind) Send(packets [][]byte, to conn.Endpoint) error {
	if to.DstIP().Is6() {
		return b.sender6.Load().Send(packets, to)
	}
	return b.sender4.Load().Send(packets, to)
}
