package wireguard

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"skep/net/lease"
	"skep/store/tunnel"
)

// wireguard-go merges the datagrams of a burst into one packet, which a raw socket receives as it is.
func TestLeaseRequests_ArriveOneByOne(t *testing.T) {
	const volumes, port = 40, 7946
	s := newSwarm(t, "m1", "m2")
	s.tell()
	s.await("m1", "m2", "direct")
	home, standby := s.nodes["m1"], s.nodes["m2"]
	dir := lease.In(t.TempDir())
	terms := &lease.Terms{Key: []byte("key"), Ask: []netip.Addr{tunnel.Address(standby.peer.Slot)}}
	for i := range volumes {
		must(t, dir.Replace(fmt.Sprintf("volume%02d", i), "", terms))
	}
	warden := lease.NewWarden(dir)
	size := len(warden.Questions(time.Now())[0].Data)

	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		_ = warden.Run(ctx, port, home.cfg.Namespace)
		cancel()
	})
	received := 0
	err := lease.OnPort(port, standby.cfg.Namespace)(ctx, func(request []byte, _ func([]byte)) {
		if len(request) != size {
			t.Errorf("received %d bytes at once, want one request of %d bytes", len(request), size)
			cancel()
		}
		if received++; received == 3*volumes {
			cancel()
		}
	})
	if received < 3*volumes {
		t.Errorf("received %d requests, want %d: %v", received, 3*volumes, err)
	}
}
