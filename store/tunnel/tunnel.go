// Package tunnel defines the parameters of the WireGuard tunnel between the nodes: the addresses inside the tunnel, the
// size of its packets, and how a node's key is derived. Managers and nodes of all versions must agree on them, so they
// must not change.
package tunnel

import (
	"crypto/ecdh"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/netip"
)

// MTU is that of the tunnel. It leaves containers 1280 bytes, the least that IPv6 allows, and makes packets
// of at most 1410 between machines. Those fit through DSL, DS-Lite and the clouds' networks, so nodes
// need not agree on a size.
const MTU = 1330

// The tunnel has a network namespace of its own, so these subnets collide with no route of the machine. They
// are in a reserved range, so an address alone says whether it is inside the tunnel.

// Subnet has the addresses of the nodes.
func Subnet() netip.Prefix { return netip.PrefixFrom(Address(0), 22) }

// ProbeSubnet has a second address for each node. Packets to it are never relayed by another node, so a ping shows
// whether the direct path works.
func ProbeSubnet() netip.Prefix { return netip.PrefixFrom(ProbeAddress(0), 22) }

// Address returns a node's address inside the tunnel. slot is the node's number in the routing mesh, from 1 to 1023.
func Address(slot int) netip.Addr {
	return netip.AddrFrom4([4]byte{254, 83, byte(slot >> 8), byte(slot)})
}

// ProbeAddress returns a node's address in [ProbeSubnet].
func ProbeAddress(slot int) netip.Addr { return Address(1<<10 + slot) }

// Has reports whether an address is that of a node inside the tunnel.
func Has(a netip.Addr) bool { return Subnet().Contains(a) }

// IsPublic reports whether traffic to an address of a machine may cross the internet.
func IsPublic(a netip.Addr) bool {
	a = a.Unmap()
	shared := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, 0, 0}), 10) // RFC 6598, which VPNs use
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a)
}

// Hidden reports whether a node appears to be behind NAT: it advertises a private address, but its connections come from
// a public one. Other nodes then cannot reach it at the advertised address. advertised is IP:PORT, and seen is an IP
// address.
func Hidden(advertised, seen string) bool {
	own, _ := netip.ParseAddrPort(advertised) // an invalid address is neither private nor public
	outer, _ := netip.ParseAddr(seen)
	return own.IsValid() && !IsPublic(own.Addr()) && IsPublic(outer)
}

// PrivateKey derives a node's WireGuard key from the private key of its certificate. The WireGuard key therefore needs
// no storage, and is rotated with the certificate.
func PrivateKey(certificateKey []byte) (key [32]byte) {
	mac := hmac.New(sha256.New, certificateKey)
	mac.Write([]byte("skep wireguard"))
	copy(key[:], mac.Sum(nil))
	// WireGuard stores keys clamped (RFC 7748, section 5), so this one can be compared with a device's.
	key[0] &= 248
	key[31] = key[31]&127 | 64
	return key
}

// PublicKey returns the public half of a key in base64, as the command wg prints it.
func PublicKey(private [32]byte) string {
	key, _ := ecdh.X25519().NewPrivateKey(private[:]) // any 32 bytes are a valid key
	return base64.StdEncoding.EncodeToString(key.PublicKey().Bytes())
}

// IsKey reports whether a text is a public key in the one spelling of [PublicKey].
func IsKey(text string) bool {
	b, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(b) == 32 && base64.StdEncoding.EncodeToString(b) == text
}
