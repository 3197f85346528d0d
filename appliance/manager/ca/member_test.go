package ca_test

import (
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/ca"
	"skep/appliance/wire"
	"skep/pki"
	"skep/store/labelspec"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/unlockkey"
)

// takeDown switches off one node other than the founder.
func (f *fleet) takeDown() (away *member) {
	for id, m := range f.members {
		if id != "m0" {
			away = m
		}
	}
	f.awake[away.id] = false
	f.changeNode(away.id, func(n *object.Node) { n.Status.State = swarm.NodeStateDown })
	return away
}

func (f *fleet) rotateTimes(n int) {
	for range n {
		f.rotate()
		f.settled(f.t, time.Minute)
		synctest.Wait()
	}
}

func (f *fleet) recognises(chain []*x509.Certificate) bool {
	_, ok := ca.RecogniseManager(f.store.Snapshot(), chain, time.Now())
	return ok
}

func TestRule_AMajorityAlwaysFormsAQuorum(t *testing.T) {
	needs.Slow(t)
	bubble(t, 3, 0, func(f *fleet) {
		t := f.t
		away := f.takeDown()
		f.start()
		f.lead(f.ca)
		f.rotateTimes(70)
		time.Sleep(60 * 24 * time.Hour)
		leader, _ := f.members["m0"].certificates(t)
		chain, roots := away.certificates(t)
		if _, err := pki.Verify(leader, roots, time.Now()); err != nil {
			t.Errorf("it does not trust the leader: %v", err)
		}
		if !f.recognises(chain) {
			t.Error("the leader does not trust it")
		}
		if _, err := f.ca.Reenrol(t.Context(), somewhere, asked(t, away)); err != nil {
			t.Error(err)
		}
	})
}

func TestRotation_KeepsTheChainShortWhileAllNodesFollow(t *testing.T) {
	bubble(t, 1, 1, func(f *fleet) {
		f.start()
		f.lead(f.ca)
		f.rotateTimes(20)
		if chain, _ := f.members["m0"].certificates(f.t); len(chain) > 3 {
			f.t.Errorf("the chain has %d certificates", len(chain))
		}
	})
}

func TestRule_ACertificateOfAnOldCAThatBelongsToNoMemberStaysOut(t *testing.T) {
	bubble(t, 3, 0, func(f *fleet) {
		t := f.t
		away := f.takeDown()
		stolen, err := pki.ParseRoot(f.cluster().RootCA.Cert, f.cluster().RootCA.Key)
		if err != nil {
			t.Fatal(err)
		}
		f.start()
		f.lead(f.ca)
		f.rotateTimes(1)
		forge := func(id string) *member {
			_, key := newCSR(t)
			cert, err := stolen.Issue(pki.Node{ID: id, Cluster: cluster, Role: pki.Manager, Generation: 1 << 40}, key.Public(), time.Now(), time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			return &member{id: id, key: key, chain: cert, roots: stolen.PEM()}
		}
		withCopy := forge(away.id) // a member's certificate is public
		withCopy.chain = append(withCopy.chain, away.chain...)
		source := netip.MustParseAddr("10.1.0.1")
		isOut := func(m *member) bool {
			chain, _ := m.certificates(t)
			source = source.Next()
			_, err := f.ca.Reenrol(t.Context(), source, asked(t, m))
			return err != nil && !f.recognises(chain)
		}
		for name, m := range map[string]*member{"a stranger": forge("stranger"), "a member's name": forge(away.id), "a member's certificate": withCopy} {
			if !isOut(m) {
				t.Errorf("%s is let in", name)
			}
		}
		if f.remove(away.id); !isOut(away) {
			t.Error("a removed manager is let in")
		}
	})
}

func TestRule_ALostResponseOnlyDelaysARenewal(t *testing.T) {
	bubble(t, 3, 0, func(f *fleet) {
		t := f.t
		away := f.takeDown()
		csr, nextKey, err := pki.NewRequest()
		if err == nil {
			_, err = f.ca.Renew(t.Context(), away.who(t), &wire.RenewRequest{CSR: csr})
		}
		if err != nil {
			t.Fatal(err)
		}
		f.start()
		f.lead(f.ca)
		f.rotateTimes(1)
		chain, _ := away.certificates(t)
		if f.recognises(chain) {
			t.Error("a key that has been replaced is enough")
		}
		proof, err := pki.ProveNextKey(nextKey, chain[0])
		if err != nil {
			t.Fatal(err)
		}
		proven := &member{chain: append(away.chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proof})...), roots: away.roots}
		if chain, _ = proven.certificates(t); !f.recognises(chain) {
			t.Error("it cannot vote with its next key")
		}
		req := &wire.ReenrolRequest{CSR: csr, Chain: away.chain}
		if req.Signature, err = pki.Endorse(csr, away.key); err == nil {
			_, err = f.ca.Reenrol(t.Context(), somewhere, req)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestReenrol_TakesAnotherKeyOnlyFromAWorkerOfThePreviousRelease(t *testing.T) {
	for _, labels := range []map[string]string{nil, {labelspec.UnlockKeys: unlockkey.Unlocked}} {
		bubble(t, 1, 1, func(f *fleet) {
			away := f.takeDown()
			f.changeNode(away.id, func(n *object.Node) { n.Description.Engine.Labels = labels })
			f.start()
			f.lead(f.ca)
			f.rotateTimes(1)
			if _, err := f.ca.Reenrol(f.t.Context(), somewhere, asked(f.t, away)); err != nil {
				f.t.Fatal(err)
			}
			if _, err := f.ca.Reenrol(f.t.Context(), somewhere, asked(f.t, away)); (err == nil) != (labels == nil) {
				f.t.Errorf("with the labels %v: %v", labels, err)
			}
		})
	}
}
