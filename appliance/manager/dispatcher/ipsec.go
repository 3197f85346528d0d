package dispatcher

import (
	"crypto/sha256"

	"skep/appliance/manager/keys"
	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// sendIPsecKeys sends the node the keys of its traffic on encrypted networks if
// they have changed. A node that is no longer on an encrypted network is sent an
// empty set once.
func (t *term) sendIPsecKeys(s *session, sent *sent) error {
	now := t.ipsecKeysOf(s.node)
	t.mu.Lock()
	had := s.hasIPsecKeys
	s.hasIPsecKeys = now != nil
	t.mu.Unlock()
	if now == nil {
		if !had {
			return nil
		}
		now = new(wire.IPsecKeys)
	}
	b, err := object.Encode(now)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(b)
	if sent.ipsec == sum {
		return nil
	}
	sent.ipsec = sum
	return s.send(&wire.Message{IPsecKeys: now})
}

// ipsecKeysOf returns the keys of a node, nil if it is on no encrypted network.
func (t *term) ipsecKeysOf(node string) *wire.IPsecKeys {
	t.networkPush.mu.Lock()
	peers, on := t.networkPush.subscribers.Encrypted(node)
	t.networkPush.mu.Unlock()
	snap := t.networkPush.followed.Load()
	if !on || snap == nil || snap.Cluster() == nil {
		return nil
	}
	var ends []keys.IPsecEnd
	for _, id := range peers {
		ends = append(ends, ipsecEnd(snap, id))
	}
	return keys.IPsecKeys(snap.Cluster().IPsecKeys, ipsecEnd(snap, node), ends)
}

// ipsecEnd returns a node as one end of encrypted traffic. An unknown node has no address.
func ipsecEnd(snap *store.Snapshot, node string) keys.IPsecEnd {
	n, ok := snap.Nodes.Get(node)
	if !ok {
		return keys.IPsecEnd{ID: node}
	}
	return keys.IPsecEnd{ID: node, Boot: n.Boot, Address: n.DataAddr()}
}
