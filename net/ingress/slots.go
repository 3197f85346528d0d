// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"net"
	"net/netip"

	"skep/store/labelspec"
)

// Each node has a slot in the routing mesh, from 1 to lastSlot.
const (
	lastSlot = labelspec.LastSlot
	slots    = lastSlot + 1
)

// The lower bits of a wire port are the slot of the node that a connection came
// from, and the others the index of the task's port. There are wire ports for 40
// ports of a task, above the range that services usually listen on.
const (
	firstWire = 20 * slots
	maxPorts  = labelspec.KeptPorts
	slotBits  = slots - 1
	indexBits = 0xffff &^ slotBits
)

// routers returns the subnet of the routers' addresses. They are link-local, so that
// no client has one of them.
func routers() netip.Prefix { return netip.MustParsePrefix("169.254.64.0/22") }

// RouterMAC returns the MAC of a node's router on the ingress network.
func RouterMAC(slot int) net.HardwareAddr {
	return net.HardwareAddr{0x02, 0x53, 0x4b, 0x00, byte(slot >> 8), byte(slot)}
}

// RouterAddress returns the address that a node's router has on the ingress network.
// It replaces the address of clients whose own address is ambiguous on other nodes.
func RouterAddress(slot int) netip.Addr {
	first := routers().Addr().As4()
	return netip.AddrFrom4([4]byte{first[0], first[1], first[2] + byte(slot>>8), byte(slot)})
}

// WirePort returns the port of a task to which a node's router sends the connections
// for the task's port with this index. The second result is false if there is none.
func WirePort(index, slot int) (uint16, bool) {
	if index < 0 || index >= maxPorts || slot < 1 || slot > lastSlot {
		return 0, false
	}
	return uint16(firstWire + index*slots + slot), true
}

// gatewayMAC returns the MAC of the ingress network's gateway, which no device has.
// Tasks send replies to it, and the bridge replaces it by the MAC of the router that
// the connection came from.
func gatewayMAC() net.HardwareAddr { return net.HardwareAddr{0x02, 0x42, 0xff, 0xff, 0xff, 0xff} }
