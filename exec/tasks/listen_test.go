package tasks

import (
	"net"
	"os"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
)

func TestListens_IgnoresAConnectedSocket(t *testing.T) {
	server, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	client, err := net.Dial("tcp4", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ps := []endpoint.Port{{Protocol: network.TCP, Container: uint16(client.LocalAddr().(*net.TCPAddr).Port)}}
	if ok, err := listens(os.Getpid(), ps); err != nil || ok {
		t.Errorf("with the port of a client: %v, %v", ok, err)
	}
}

func TestListens_SeesRealSockets(t *testing.T) {
	tcp, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	udp, err := net.ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	ps := []endpoint.Port{
		{Protocol: network.TCP, Container: uint16(tcp.Addr().(*net.TCPAddr).Port)},
		{Protocol: network.UDP, Container: uint16(udp.LocalAddr().(*net.UDPAddr).Port)},
	}
	if ok, err := listens(os.Getpid(), ps); err != nil || !ok {
		t.Errorf("with both sockets open: %v, %v", ok, err)
	}
	tcp.Close()
	if ok, err := listens(os.Getpid(), ps); err != nil || ok {
		t.Errorf("with one socket closed: %v, %v", ok, err)
	}
	if ok, err := listens(1<<30, ps); err != nil || ok {
		t.Errorf("of a process that is gone: %v, %v", ok, err)
	}
}
