package wireguard

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestPath_IsLostAfterThreeMissesAndThenRetriedInTurn(t *testing.T) {
	p := path{}.after(answers{direct: true, reached: true}, time.Now())
	var direct, retry []bool
	for range 6 {
		p = p.after(answers{}, time.Now())
		direct = append(direct, p.direct)
		retry = append(retry, p.retry)
	}
	if !slices.Equal(direct, []bool{true, true, false, false, false, false}) || !slices.Equal(retry, []bool{false, false, true, false, false, true}) {
		t.Errorf("direct: %v, retry: %v", direct, retry)
	}
}

// retries returns the rounds after which the node in one slot retries a silent peer in another.
func retries(own, other int, settled bool) (rounds []int) {
	s := State{Slot: own, Peers: []Peer{{Node: "a", Slot: other}}}
	p := observe(paths{"a": {settled: settled}}, s, settings{})["a"]
	for round := range 60 {
		if p = p.after(answers{}, time.Now()); p.retry {
			rounds = append(rounds, round)
		}
	}
	return rounds
}

func TestPath_IsNotRetriedByBothEndsAtOnceTwiceInARow(t *testing.T) {
	for _, settled := range []bool{false, true} {
		low, high := retries(1, 2, settled), retries(2, 1, settled)
		// Behind NAT only one end can find the way back, and leases run out meanwhile.
		if len(low) < 20 || len(high) < 20 {
			t.Fatalf("want a retry in every third round at least: %v and %v", low, high)
		}
		for headStart := -12; headStart <= 12; headStart++ {
			crossed := false
			for _, round := range high {
				crosses := slices.Contains(low, round+headStart)
				if crosses && crossed {
					t.Fatalf("with a head start of %d, %v and %v cross again in round %d", headStart, low, high, round)
				}
				crossed = crosses
			}
		}
	}
}

func TestPath_IsNarrowOnlyWhileSmallProbesAreAnswered(t *testing.T) {
	small, none := answers{direct: true, askedLarge: true}, answers{askedLarge: true}
	for name, c := range map[string]struct {
		rounds []answers
		narrow bool
	}{
		"one large probe is lost": {rounds: []answers{small}},
		"two are":                 {rounds: []answers{small, small, {direct: true}}, narrow: true},
		"all probes are":          {rounds: []answers{none, none, none}},
		"one arrives again":       {rounds: []answers{small, small, {direct: true, large: true, askedLarge: true}}},
	} {
		var p path
		for _, a := range c.rounds {
			p = p.after(a, time.Now())
		}
		if got := (paths{"a": p}).isNarrow(); got != c.narrow {
			t.Errorf("%s: narrow is %t", name, got)
		}
	}
}

func TestPlan_AddsASilentPeerAgainUnlessItHasJustShakenHands(t *testing.T) {
	peer := Peer{Node: "a", Slot: 2, Key: "key", Endpoints: []netip.Addr{netip.MustParseAddr("192.168.1.2"), {}}}
	s := State{Port: 4789, Slot: 1, Peers: []Peer{peer}}
	before := time.Unix(100, 0)
	learned := netip.MustParseAddrPort("192.0.2.1:5000")
	for handshake, want := range map[time.Time][]netip.AddrPort{before: {learned}, before.Add(time.Second): nil} {
		have := settings{port: s.Port, entries: []entry{{key: "key", endpoint: learned, allowed: paths{}.allowed(peer, nil), handshake: handshake}}}
		c := plan(observe(paths{"a": {key: "key", retry: true, handshake: before}}, s, have), s, have.private, have)
		var got []netip.AddrPort
		for _, e := range c.set {
			got = append(got, e.endpoint)
		}
		if !slices.Equal(got, want) || len(c.remove) != len(want) {
			t.Errorf("with a handshake at %d: %+v", handshake.Unix(), c)
		}
	}
}

func TestRelay_IsTheFirstManagerThatAnswersAndIsNotAway(t *testing.T) {
	peers := []Peer{{Node: "worker"}, {Node: "silent", Relays: true}, {Node: "away", Relays: true, Away: true}, {Node: "m3", Relays: true}, {Node: "m4", Relays: true}}
	ps := paths{"worker": {direct: true}, "away": {direct: true}, "m3": {direct: true}, "m4": {direct: true}}
	if all, few := ps.relay(peers), ps.relay(peers[:3]); all.Node != "m3" || few.Node != "away" {
		t.Errorf("the relay is %s, and %s without the last two", all.Node, few.Node)
	}
}
