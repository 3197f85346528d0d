package control

import (
	"errors"
	"io"
	"net"
	"testing"

	"golang.org/x/net/nettest"
)

func TestLink_ReadsAllThatHasComeInOneTurn(t *testing.T) {
	ln, err := nettest.NewLocalListener("unix") // where a write has arrived when it returns
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	peer, err := net.Dial("unix", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	turns := 0
	l := &link{Conn: conn, awaitTurn: func() {
		turns++
		_, _ = io.WriteString(peer, " ping")
	}}
	got := make([]byte, len("heartbeat ping"))
	_, err = io.WriteString(peer, "heartbeat")
	for i := range got {
		_, failed := l.Read(got[i : i+1])
		err = errors.Join(err, failed)
	}
	if string(got) != "heartbeat ping" || turns != 1 || err != nil {
		t.Errorf("read %q in %d turns: %v", got, turns, err)
	}
}
