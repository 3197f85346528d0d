// SPDX-License-Identifier: Apache-2.0

package link_test

import (
	"net"
	"testing"

	"skep/net/link"
)

func TestUDPPortTaken_FollowsASocket(t *testing.T) {
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{})
	if err != nil {
		t.Fatal(err)
	}
	port := conn.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	open := link.UDPPortTaken(port)
	_ = conn.Close()
	if closed := link.UDPPortTaken(port); !open || closed {
		t.Errorf("the port is taken: %v while the socket is open, %v after that", open, closed)
	}
}
