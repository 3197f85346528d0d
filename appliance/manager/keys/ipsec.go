package keys

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"

	"skep/appliance/wire"
	"skep/store/object"
)

// IPsecEnd is a node as one end of encrypted traffic.
type IPsecEnd struct {
	ID string
	// Boot changes whenever the node's kernel has lost its keys. With the same key after
	// that, the packet counter would start again: the other end would reject the packets as
	// replays, and repeated nonces break GCM.
	Boot    string
	Address netip.Addr
}

// IPsecKeys returns the keys of one node. For each peer these are the keys for receiving, one from
// each key of the ring, and the key for sending, from the first one. Peers whose address
// has another IP version than the node's are left out.
func IPsecKeys(ring object.KeyRing, self IPsecEnd, peers []IPsecEnd) *wire.IPsecKeys {
	out := &wire.IPsecKeys{Version: ring.Version}
	for _, p := range peers {
		if p.ID == self.ID || len(ring.Keys) == 0 || !p.Address.IsValid() || p.Address.Is4() != self.Address.Is4() {
			continue
		}
		pair := wire.IPsecPair{Node: p.ID, Address: p.Address, Out: new(derive(ring.Keys[0], self, p))}
		for _, k := range ring.Keys {
			pair.In = append(pair.In, derive(k, p, self))
		}
		out.Pairs = append(out.Pairs, pair)
	}
	return out
}

// materialSize is the size of an AES-128 key and its salt.
const materialSize = 16 + 4

// derive returns the key for the traffic from src to dst (HKDF, RFC 5869). The SPI is
// derived, too, so it cannot be guessed and differs between keys.
func derive(key []byte, src, dst IPsecEnd) wire.IPsecKey {
	info := "skep tunnel\x00" + src.ID + "\x00" + src.Boot + "\x00" + dst.ID + "\x00" + dst.Boot
	b, err := hkdf.Key(sha256.New, key, nil, info, 4+materialSize)
	if err != nil {
		panic(err) // only for longer keys
	}
	return wire.IPsecKey{SPI: max(binary.BigEndian.Uint32(b), firstSPI), Key: b[4:]}
}

// firstSPI is the first SPI that is not reserved (RFC 4303, 2.1).
const firstSPI = 256
