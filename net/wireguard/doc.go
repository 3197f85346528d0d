// Package wireguard manages a node's end of the WireGuard tunnel between the nodes of a swarm.
//
// The device is in a network namespace of its own ([link.Tunnel]), and only its UDP socket is in the machine's. Any
// other socket in that namespace, such as those of VXLAN and gossip, can send only through the tunnel, so nothing can
// fall back to clear text. The machine's firewall sees one UDP port, and containers have no route into the tunnel. The
// namespace and the device outlive the node's process.
//
// # Paths
//
// Two nodes may be unable to reach each other, as when both are behind NAT. A manager then relays their traffic.
// WireGuard accepts a source address from only one peer, so both nodes must choose the same path, and they do so
// without negotiating. Each pings the other's probe address, which is never relayed, and a round trip works for both or
// for neither. A pair that gets no reply uses the first manager that responds. This needs no leader, so paths also
// change while the swarm has none.
//
// A silent peer is removed from the device and added again, with its next endpoint. That starts a handshake at once. It
// also makes WireGuard forget the time of the peer's last handshake, which would lock out a machine whose clock was set
// back. One reachable end is enough: WireGuard learns the other's endpoint from its packets.
//
// # Without the kernel's module
//
// The node then starts its own binary as wireguard-go ([Main]), which gives up root and all access to files once it has
// its port. Deleting the device stops that process.
package wireguard
