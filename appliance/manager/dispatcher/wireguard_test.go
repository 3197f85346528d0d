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
