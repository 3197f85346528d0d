package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
)

// rotate asks for a new root.
func (n *node) rotate() {
	n.t.Helper()
	n.editCluster(func(_ *store.Snapshot, c *object.Cluster) { c.Spec.CAConfig.ForceRotate++ })
}

func (n *node) editCluster(edit func(*store.Snapshot, *object.Cluster)) {
	n.t.Helper()
	for {
		p, err := n.Store(n.t.Context())
		if err != nil {
			n.t.Fatal(err)
		}
		tx := store.Begin(p.Snapshot())
		c := p.Snapshot().Cluster().Clone().(*object.Cluster)
		edit(tx.Base(), c)
		tx.Update(c)
		if _, err = p.Propose(n.t.Context(), tx); err == nil {
			return
		}
		if !errors.Is(err, store.ErrSequence) {
			n.t.Fatal(err)
		}
	}
}

// trusts tells whether a node has the swarm's root, and a certificate of it.
func (w *world) trusts(at *node, nodes ...*node) func() bool {
	return func() bool {
		s, err := at.Replica()
		if err != nil {
			return false
		}
		c := s.Cluster()
		if c.RootCA.Rotation != nil || c.RootDue() {
			return false
		}
		for _, n := range nodes {
			st := n.keys.State()
			chain, err := pki.ParseChain(st.Certificate)
			if err != nil {
				w.Fatal(err)
			}
			roots, err := pki.ParseChain(c.RootCA.Cert)
			if err != nil {
				w.Fatal(err)
			}
			if _, key := pki.Issuer(chain, roots); key == nil || string(st.Roots) != string(c.RootCA.Cert) {
				return false
			}
		}
		return true
	}
}

func TestSwarm_ChangesItsRoot(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, m2, w1, w2 := w.add("m1"), w.add("m2"), w.add("w1"), w.add("w2")
	m1.init()
	tokens := m1.tokens()
	m2.join(tokens.Manager, m1)
	w1.join(tokens.Worker, m1)
	w2.join(tokens.Worker, m1)
	formed := []string{"m1 manager ready reachable leader", "m2 manager ready reachable", "w1 worker ready", "w2 worker ready"}
	w.until("formed", m1.sees(formed...))
	m1.rotate()
	w.until("changed", w.trusts(m1, m1, m2, w1, w2))
	w.until("all are there", m1.sees(formed...))
	if now := m1.tokens(); now.Worker == tokens.Worker || now.Manager == tokens.Manager {
		t.Error("the tokens are the old ones")
	}
	w2.shut()
	w.until("one is away", m1.sees(formed[0], formed[1], formed[2], "w2 worker down"))
	m1.rotate()
	w.until("changed again", w.trusts(m1, m1, m2, w1))
	w2.start()
	w.until("it came back", m1.sees(formed...))
	w.until("as one of the others", w.trusts(m1, m1, m2, w1, w2))
}

// formManagers returns a swarm of n managers, all of which vote.
func (w *world) formManagers(n int) (all []*node) {
	for i := range n {
		all = append(all, w.add(fmt.Sprint("m", i+1)))
	}
	all[0].init()
	for _, m := range all[1:] {
		m.join(all[0].tokens().Manager, all[0])
	}
	for _, m := range all {
		w.until("all vote", func() bool { return m.Voters() == n })
	}
	return all
}

// shutAndAwait shuts a manager down, and waits until another one has noticed.
func (w *world) shutAndAwait(n, witness *node) {
	n.shut()
	w.until(n.name+" is down", func() bool {
		_, err := witness.Store(w.Context())
		return err == nil && slices.ContainsFunc(witness.seen(), func(line string) bool { return strings.HasPrefix(line, n.name+" manager down") })
	})
}

// The founder is the manager that is away, because it has its certificate from no request.
func TestRule_AMajorityAlwaysFormsAQuorum(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	all := w.formManagers(3)
	m1, m2, m3 := all[0], all[1], all[2]
	w.shutAndAwait(m1, m2)
	for range 2 {
		m2.rotate()
		w.until("rotated", w.trusts(m2, m2, m3))
	}
	m3.shut()
	m2.shut() // it starts without its state, which is only in its log
	m2.start()
	m1.start()
	w.until("it has a certificate of the new root", w.trusts(m2, m1, m2))
	w.until("it serves requests", func() bool {
		_, err := m1.Store(t.Context())
		return err == nil
	})
}

func TestRule_NoAdviceLosesState(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	all := w.formManagers(5)
	ahead, behind := all[0], all[4]
	behind.shut()
	ahead.edit("m2", func(n *object.Node) { n.Spec.Labels = map[string]string{"kept": "yes"} })
	for _, m := range all[1:4] {
		m.shut()
	}
	ahead.shut() // as the leader it would still send its log
	ahead.start()
	w.until("it has opened its replica", func() bool { return ahead.Recovery() != nil })
	behind.start()
	w.until("both have compared", func() bool { return ahead.Recovery() != nil && behind.Recovery() != nil })
	if said := behind.Info(t.Context()).Error; strings.Contains(said, "force-new-cluster") || !strings.Contains(said, "manager m1 ") {
		t.Errorf("the manager that is behind says: %s", said)
	}
	if advice := ahead.Recovery().Advice(); !strings.Contains(advice, "force-new-cluster") {
		t.Errorf("the manager that is ahead says: %s", advice)
	}
	if _, err := behind.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err == nil || !strings.Contains(err.Error(), "manager m1 ") {
		t.Errorf("the recovery of the manager that is behind: %v", err)
	}
	if _, err := ahead.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	s, err := ahead.Replica()
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return n.Spec.Labels["kept"] == "yes" }) {
		t.Error("the change is lost")
	}
}

func TestRule_NoAdviceLosesTheStateOfAManagerThatJoinedLater(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	all := w.formManagers(3)
	behind, later, fifth := all[2], w.add("m4"), w.add("m5")
	behind.shut()
	later.join(all[0].tokens().Manager, all[0])
	fifth.join(all[0].tokens().Manager, all[0])
	w.until("they vote", func() bool { return later.Voters() == 5 })
	fifth.shut()
	all[0].shut()
	all[1].shut()
	later.shut() // as the leader it would still send its log
	later.start()
	behind.start()
	w.until("it names the later manager", func() bool { return strings.Contains(behind.Recovery().Advice(), later.NodeID()) })
}
