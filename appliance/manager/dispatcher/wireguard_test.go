package dispatcher_test

import (
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
	"skep/store/tunnel"
)

func TestWireGuard_TakesOnlyANodesOwnKey(t *testing.T) {
	run(t, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
		own, others := tunnel.PublicKey([32]byte{8}), tunnel.PublicKey([32]byte{16})
		w.store.Write(t, func(tx *store.Tx) {
			c := &object.Cluster{ID: "swarm", Format: object.BaseFormat, WireGuard: true}
			if was := tx.Base().Cluster(); was != nil {
				c.ID, c.Meta = was.ID, was.Meta
				tx.Update(c)
			} else {
				tx.Create(c)
			}
			n := &object.Node{TunnelKey: others}
			n.ID = "other"
			tx.Create(n)
		})
		d := swarm.NodeDescription{}
		a, _ := w.hello(&wire.Hello{Protocol: wire.Protocol, Description: d})
		for _, key := range []string{own, others, others + "\n", "no key", ""} {
			a.send(&wire.Message{Describe: &wire.Describe{Description: d, TunnelKey: key}})
			synctest.Wait()
			if n, _ := w.store.Snapshot().Nodes.Get("n1"); n.TunnelKey != own {
				t.Errorf("after the key %q the node has %q", key, n.TunnelKey)
			}
		}
	})
}

func TestWireGuard_TurnsOnBeforeAPublicAddressIsStored(t *testing.T) {
	const private, public = "10.0.0.2", "203.0.113.2"
	for name, c := range map[string]struct {
		stored, hello, later string
		declined, away       bool
		wantOn, wantRefusal  bool
	}{
		"a private node":         {hello: private},
		"a public node":          {hello: public, wantOn: true},
		"it returns as public":   {stored: private, hello: public, wantOn: true},
		"it moves in a session":  {hello: private, later: public, wantOn: true},
		"public at the upgrade":  {stored: public, hello: public},
		"the user has declined":  {hello: public, declined: true},
		"another cannot follow":  {hello: public, away: true, wantRefusal: true},
		"declined, and one away": {hello: public, declined: true, away: true},
	} {
		run(t, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
			w.store.Write(t, func(tx *store.Tx) {
				if tx.Base().Cluster() == nil {
					tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat})
				}
				n := object.Copy(w.node("n1"))
				n.DataPath = c.stored
				tx.Update(n)
				if c.away {
					away := &object.Node{}
					away.ID, away.Status.State = "away", swarm.NodeStateDisconnected
					tx.Create(away)
				}
			})
			if c.declined {
				w.store.Write(t, func(tx *store.Tx) { _ = tx.SetWireGuard(false) }) // wantOn shows a failure
			}
			a, answer := w.hello(&wire.Hello{Protocol: wire.Protocol, DataPath: c.hello})
			if c.later != "" {
				a.send(&wire.Message{Describe: &wire.Describe{DataPath: c.later}})
			}
			synctest.Wait()
			isOn, isRefused := w.store.Snapshot().WireGuard(), answer.Error != nil
			if isOn != c.wantOn || isRefused != c.wantRefusal || isRefused && w.node("n1").DataPath == public {
				t.Errorf("%s: on %t, answer %+v, data path %q", name, isOn, answer.Error, w.node("n1").DataPath)
			}
		})
	}
}
