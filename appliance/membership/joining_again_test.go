package membership_test

import (
	"context"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/store/needs"
)

// nobody is an address at which no node listens.
const nobody = "127.1.0.99"

// failToJoin starts a join, and stops waiting for it once it is stuck.
func (w *world) failToJoin(n *node, req swarm.JoinRequest, stuck func() bool) {
	w.Helper()
	ctx, cancel := context.WithCancel(w.Context())
	defer cancel()
	go func() { _ = n.Join(ctx, req) }()
	w.until("the join is stuck", stuck)
}

func (n *node) retriesNobody() bool { return strings.Contains(n.Info(n.t.Context()).Error, nobody) }

func TestJoin_IsReplacedByTheNextRequest(t *testing.T) {
	w := &world{T: t}
	m1, w1, other := w.add("m1"), w.add("w1"), w.add("other")
	m1.init()
	wrong := swarm.JoinRequest{JoinToken: m1.tokens().Worker, RemoteAddrs: []string{nobody}}
	w.failToJoin(other, wrong, other.retriesNobody)
	other.init()
	w.failToJoin(w1, wrong, w1.retriesNobody)
	w1.join(wrong.JoinToken, m1)
	w.until("joined", m1.sees("m1 manager ready reachable leader", "w1 worker ready"))
}

func TestJoin_OfTheNodeFileOutlastsARefusedRequest(t *testing.T) {
	w := &world{T: t}
	m1, w1, other := w.add("m1"), w.add("w1"), w.add("other")
	m1.init()
	other.init()
	token := m1.tokens().Worker
	file, err := config.Parse([]byte("swarm: {join: {token: "+token+", managers: ['"+nobody+":2377']}}"), "swarm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	w1.shut()
	w1.file.Join = file.Swarm.Join
	w1.start()
	w.until("it follows its file", w1.retriesNobody)
	if w1.Join(t.Context(), swarm.JoinRequest{JoinToken: token, RemoteAddrs: []string{other.addr}}) == nil {
		t.Fatal("joined with the token of another swarm")
	}
	w.until("it follows its file again", w1.retriesNobody)
	w1.join(token, m1)
}

func TestJoin_CorrectsTheAddressOfAnUnreachableManager(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, m2 := w.add("m1"), w.add("m2")
	m1.init()
	wrong := swarm.JoinRequest{JoinToken: m1.tokens().Manager, RemoteAddrs: []string{m1.addr}, AdvertiseAddr: nobody + ":2399"}
	w.failToJoin(m2, wrong, func() bool { return strings.Contains(strings.Join(m1.seen(), ";"), "m2 manager ready") })
	m2.join(wrong.JoinToken, m1)
	w.until("it is listed once", m2.sees("m1 manager ready reachable leader", "m2 manager ready reachable"))
}
