package membership_test

import (
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/pki/identity"
	"skep/store/needs"
	"skep/store/object"
)

// expire ends the node's process and replaces its certificate by one like it
// that ended the given time ago, as after a long time without power.
func (n *node) expire(root *pki.Root, ago time.Duration) {
	n.t.Helper()
	n.shut()
	keys, err := identity.Open(n.dir)
	if err != nil {
		n.t.Fatal(err)
	}
	st := keys.State()
	chain, err := pki.ParseChain(st.Certificate)
	if err != nil {
		n.t.Fatal(err)
	}
	who, err := pki.Subject(chain[0])
	if err != nil {
		n.t.Fatal(err)
	}
	key, err := pki.ParseKey(st.Key)
	if err != nil {
		n.t.Fatal(err)
	}
	old, err := root.Issue(who, key.Public(), time.Now().Add(-ago-pki.MinExpiry), pki.MinExpiry)
	if err != nil {
		n.t.Fatal(err)
	}
	err = keys.Update(func(st *identity.State) error { st.Certificate = old; return nil })
	if err == nil {
		err = keys.Close()
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// authority is the swarm's root with its key.
func (n *node) authority() *pki.Root {
	n.t.Helper()
	p, err := n.Store(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	ca := p.Snapshot().Cluster().RootCA
	root, err := pki.ParseRoot(ca.Cert, ca.Key)
	if err != nil {
		n.t.Fatal(err)
	}
	return root
}

// valid tells whether the node has a certificate that has not expired.
func (n *node) valid() bool {
	chain, err := pki.ParseChain(n.keys.State().Certificate)
	if err != nil {
		n.t.Fatal(err)
	}
	return time.Now().Before(chain[0].NotAfter)
}

// TestSwarm_OutlivesItsCertificates leaves all nodes of a swarm without power
// until none has a valid certificate any more.
func TestSwarm_OutlivesItsCertificates(t *testing.T) {
	needs.Slow(t)
	tests := []struct {
		name     string
		managers []string
		back     int  // how many managers come back
		force    bool // by swarm init --force-new-cluster
	}{
		{"one manager", []string{"m1"}, 1, false},
		{"two of three managers", []string{"m1", "m2", "m3"}, 2, false},
		{"one of three managers, by force", []string{"m1", "m2", "m3"}, 1, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := &world{T: t}
			for i, name := range tt.managers {
				if n := w.add(name); i == 0 {
					n.init()
				} else {
					n.join(w.nodes[0].tokens().Manager, w.nodes[0])
				}
			}
			m1, w1 := w.nodes[0], w.add("w1")
			w1.join(m1.tokens().Worker, m1)
			w.until("formed", func() bool { return m1.Voters() == len(tt.managers) && slices.Contains(m1.seen(), "w1 worker ready") })
			root := m1.authority()
			for _, n := range w.nodes {
				n.expire(root, time.Minute) // the root itself begins an hour ago
			}
			back := append(slices.Clone(w.nodes[:tt.back]), w1)
			for _, n := range back {
				n.start()
			}
			if tt.force {
				w.until("recovered", func() bool {
					_, err := m1.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true, AdvertiseAddr: m1.addr})
					return err == nil
				})
			}
			w.until("all that came back have others", func() bool {
				return !slices.ContainsFunc(back, func(n *node) bool { return !n.valid() })
			})
			w.until("the worker works", func() bool { return slices.Contains(m1.seen(), "w1 worker ready") })
			m1.edit("w1", func(n *object.Node) { n.Spec.Labels = map[string]string{"zone": "a"} })
		})
	}
}
