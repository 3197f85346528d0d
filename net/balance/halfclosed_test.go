// SPDX-License-Identifier: Apache-2.0

package balance_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/balance"
	"skep/net/link"
)

func keepsHalfClosed(t *testing.T, w *world, o origin) {
	t.Helper()
	w.set(t, w.to(at(o.v4, 90), "tcp", 0, 0))
	var l net.Listener
	w.backends[0].within(t, func() (err error) {
		l, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", ":90")
		return err
	})
	defer func() { _ = l.Close() }()
	for _, closes := range []string{"client", "server"} {
		client := w.dial(t, "tcp", at(o.v4, 90))
		server, err := l.Accept()
		try(t, err)
		t.Cleanup(func() { _ = server.Close() })
		first, second, want := server, client, time.Hour
		if closes == "client" {
			first, second = client, server
			if w.Mode() == balance.IPVS {
				want = time.Minute // the kernel has no setting for this state
			}
		}
		closeWrite(t, first, second)
		_, err = second.Write([]byte{0}) // acknowledges the FIN
		try(t, err)
		_, err = first.Read(make([]byte, 1))
		try(t, err)
		if left := w.remaining(t, client); left > want || left < want/2 {
			t.Errorf("a connection that the %s half closed is forgotten after %v, want %v", closes, left, want)
		}
		closeWrite(t, second, first)
		if left := w.remaining(t, client); left > 2*time.Minute {
			t.Errorf("a connection that the %s closed first is remembered for %v", closes, left)
		}
	}
}

// closeWrite closes one direction, and waits until the other end has seen that.
func closeWrite(tb testing.TB, from, to net.Conn) {
	tb.Helper()
	tcp, ok := from.(*net.TCPConn)
	if !ok {
		tb.Fatalf("%T is not TCP", from)
	}
	try(tb, errors.Join(tcp.CloseWrite(), to.SetReadDeadline(time.Now().Add(30*time.Second))))
	_, err := io.ReadAll(to)
	try(tb, err)
}

// remaining returns the time until the first of the kernel's tables forgets a client's connection.
func (w *world) remaining(tb testing.TB, client net.Conn) (left time.Duration) {
	tb.Helper()
	port := netip.MustParseAddrPort(client.LocalAddr().String()).Port()
	w.node.within(tb, func() error {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
		for _, f := range flows {
			if f.Forward.SrcPort == port {
				left = time.Duration(f.TimeOut) * time.Second
			}
		}
		if err != nil || w.Mode() != balance.IPVS {
			return err
		}
		inIPVS, err := remainingIPVS(port)
		if left == 0 || inIPVS < left { // without a companion nothing turns connection tracking on
			left = inIPVS
		}
		return err
	})
	return left
}

func remainingIPVS(port uint16) (time.Duration, error) {
	text, err := os.ReadFile("/proc/thread-self/net/ip_vs_conn")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		// Protocol, address and port of client, service and backend, state, seconds.
		if f := strings.Fields(line); len(f) > 8 && f[2] == fmt.Sprintf("%04X", port) {
			return time.ParseDuration(f[8] + "s")
		}
	}
	return 0, fmt.Errorf("no connection from port %d in\n%s", port, text)
}

func TestSet_KeepsAChosenTimeout(t *testing.T) {
	const name, chosen = "net/netfilter/nf_conntrack_tcp_timeout_close_wait", 30
	w := newWorld(t, balance.NFT, balance.Output, 1)
	w.set(t, w.to(at(vip4, 80), "tcp", 0, 0))
	w.node.within(t, func() error { return link.Sysctl(name, strconv.Itoa(chosen)) })
	w.open(t)
	w.set(t, w.to(at(vip4, 80), "tcp", 0, 0))
	w.node.within(t, func() error {
		have, err := os.ReadFile("/proc/sys/" + name)
		if strings.TrimSpace(string(have)) != strconv.Itoa(chosen) {
			t.Errorf("the timeout is %q, want %d", have, chosen)
		}
		return err
	})
}
