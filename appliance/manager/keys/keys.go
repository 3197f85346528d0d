package keys

import (
	"context"
	"crypto/rand"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// size is the size of an AES-256 key.
const size = 32

// Acked reports whether all nodes that have a session have confirmed the keys of a version.
type Acked func(version uint64) bool

// added asks only while a key is added, because the answer takes a look at every node.
func (a Acked) added(k object.KeyRing) bool { return k.Step == object.KeyAdd && a(k.Version) }

// Run rotates the keys until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer, gossip, ipsec Acked) error {
	return loop.Follow(ctx, s, func(_ *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		c := ch.Snapshot.Cluster()
		if c == nil {
			return loop.Changes{}, time.Time{}
		}
		g, atGossip := Plan(c.GossipKeys, now, gossip.added(c.GossipKeys), fresh())
		t, atIPsec := Plan(c.IPsecKeys, now, ipsec.added(c.IPsecKeys), fresh())
		at := loop.Earliest(atGossip, atIPsec)
		if g.Version == c.GossipKeys.Version && t.Version == c.IPsecKeys.Version {
			return loop.Changes{}, at
		}
		c = c.Clone().(*object.Cluster)
		c.GossipKeys, c.IPsecKeys = g, t
		return loop.Changes{Update: []object.Object{c}}, time.Time{}
	})
}

func fresh() []byte {
	key := make([]byte, size)
	_, _ = rand.Read(key) // it never fails
	return key
}
