// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/net/ipam"
	"skep/store/errkind"
)

// allocate gives a container's device its addresses and its MAC. After an error the device
// has to be released.
func (n *nodeNetwork) allocate(container string, l endpoint.Local, d *endpoint.Device) (err error) {
	for i, c := range n.IPAM.Config {
		if i > 0 && l.DisablesIPv6() {
			break // the subnet of IPv4 comes first
		}
		var addr netip.Addr
		if j := slices.IndexFunc(l.Addresses, func(a netip.Addr) bool { return a.Is4() == c.Subnet.Addr().Is4() }); j >= 0 {
			addr, err = l.Addresses[j], n.pools[i].Claim(l.Addresses[j])
		} else {
			addr, err = n.pools[i].Take(time.Now())
		}
		if err != nil {
			return err
		}
		d.Addresses = append(d.Addresses, netip.PrefixFrom(addr, c.Subnet.Bits()))
		if !n.Internal && c.Gateway.IsValid() {
			d.Gateways = append(d.Gateways, c.Gateway)
		}
	}
	if n.Driver != DriverIpvlan { // those have the MAC of their parent
		d.MAC, err = n.chooseMAC(l.MAC, d.Addresses[0].Addr())
	}
	n.macs[container] = d.MAC
	return err
}

// chooseMAC returns the user's MAC, or else one that is made from the address.
//
// Clients that copy a container send the MAC that was made for the original. While that is
// in use, the copy gets its own.
func (n *nodeNetwork) chooseMAC(wanted string, addr netip.Addr) (string, error) {
	used := append(slices.Collect(maps.Values(n.macs)), n.bridgeMAC().String())
	switch {
	case wanted == "":
	case !slices.Contains(used, wanted):
		return wanted, nil
	case !strings.HasPrefix(wanted, "02:42:"):
		return "", errkind.Errorf(errdefs.ErrConflict, "MAC address %s: already in use", wanted)
	}
	mac := ipam.MAC(shortAddress(addr))
	for slices.Contains(used, mac.String()) {
		_, _ = rand.Read(mac[2:]) // never fails
	}
	return mac.String(), nil
}

func (n *nodeNetwork) bridgeMAC() net.HardwareAddr {
	return ipam.MAC(shortAddress(n.IPAM.Config[0].Gateway))
}

// claim reserves the addresses of a device that an earlier process made.
func (n *nodeNetwork) claim(container string, d endpoint.Device) error {
	for i, p := range d.Addresses {
		if err := n.pools[i].Claim(p.Addr()); err != nil {
			return err
		}
	}
	n.macs[container] = d.MAC
	return nil
}

func (n *nodeNetwork) release(container string, d endpoint.Device) {
	for i, p := range d.Addresses {
		n.pools[i].Release(p.Addr(), time.Now())
	}
	delete(n.macs, container)
}

// shortAddress returns four bytes that stand for an address in names and MACs: an IPv4
// address itself, and for IPv6 a hash in 224.0.0.0/4, where no container has an address.
func shortAddress(a netip.Addr) netip.Addr {
	if a.Is4() {
		return a
	}
	sum := sha256.Sum256(a.AsSlice())
	return netip.AddrFrom4([4]byte{0xe0 | sum[0]&0x0f, sum[1], sum[2], sum[3]})
}

// scope is [Config.Scope].
type scope string

func (s scope) devicePrefix() string { return "v" + string(s) }

// device returns the name of an endpoint's device on the node. It contains the
// address, which no other endpoint has at the same time.
func (s scope) device(address netip.Addr) string {
	b := shortAddress(address).As4()
	return s.devicePrefix() + hex.EncodeToString(b[:])
}

func (s scope) deviceAddress(name string) (netip.Addr, bool) {
	b, err := hex.DecodeString(strings.TrimPrefix(name, s.devicePrefix()))
	if err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(b)
}

// uniqueLocal completes a prefix of unique local addresses (RFC 4193) that has the scope as its global ID.
func (s scope) uniqueLocal(rest string) netip.Prefix {
	return netip.MustParsePrefix("fd" + string(s[:2]) + ":" + string(s[2:]) + rest)
}
