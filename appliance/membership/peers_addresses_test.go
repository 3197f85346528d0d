package membership

import (
	"fmt"
	"slices"
	"testing"

	"skep/appliance/wire"
)

func TestPeers_KeepTheAddressThatAnswers(t *testing.T) {
	private, public := wire.Peer{NodeID: "m1", Addr: "10.0.0.1:2377"}, wire.Peer{NodeID: "m1", Addr: "203.0.113.1:2377"}
	p := newPeers([]wire.Peer{private, public})
	p.Answered(public, ipOf(public.Addr))
	for i := range 2 * maxOthers {
		p.learn("m1", fmt.Sprintf("10.9.0.%d:2377", i))
	}
	second := wire.Peer{NodeID: "m2", Addr: "10.0.0.2:2377"}
	p.set([]wire.Peer{private, second})
	if got := p.Addresses(private); len(got) != 1+maxOthers || got[0] != public.Addr || got[1] != private.Addr {
		t.Errorf("got %v", got)
	}
	if again := newPeers(p.stored()); !slices.Equal(again.list(), p.list()) || !slices.Contains(again.Addresses(private), public.Addr) {
		t.Errorf("after a restart: %v", again.stored())
	}
	p.set([]wire.Peer{second})
	if len(p.stored()) != 1 || len(p.detourIPs()) > 0 {
		t.Errorf("a former manager is kept: %v, %v", p.stored(), p.detourIPs())
	}
}
