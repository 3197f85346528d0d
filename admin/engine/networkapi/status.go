package networkapi

import (
	"cmp"
	"math"
	"net/netip"

	"github.com/moby/moby/api/types/network"

	"skep/store"
	"skep/store/object"
)

// networkStatus counts the used and the free addresses of a network's subnets. s is nil
// unless this node is a manager. Other nodes cannot count those of a network of the swarm.
func networkStatus(s *store.Snapshot, n someNetwork) *network.Status {
	used := map[netip.Addr]bool{}
	switch {
	case n.swarm != nil:
		used = swarmAddresses(s, n.ID)
	case n.Scope == "swarm":
		return nil
	}
	for _, c := range n.Containers {
		used[c.IPv4Address.Addr()], used[c.IPv6Address.Addr()] = true, true
	}
	subnets := network.SubnetStatuses{}
	for _, c := range n.IPAM.Config {
		if c.Subnet.IsValid() {
			reserveAddresses(c, used)
			subnets[c.Subnet] = subnetStatus(c, used)
		}
	}
	return &network.Status{IPAM: network.IPAMStatus{Subnets: subnets}}
}

// swarmAddresses returns the addresses of services, tasks and standalone containers on a network.
func swarmAddresses(s *store.Snapshot, id string) map[netip.Addr]bool {
	used := map[netip.Addr]bool{}
	add := func(networks ...object.TaskNetwork) {
		at, _ := attachmentTo(networks, id)
		for _, p := range at.Addresses {
			used[p.Addr()] = true
		}
	}
	for o := range s.Services.All() {
		for _, v := range o.Endpoint.VirtualIPs {
			if v.NetworkID == id {
				used[v.Addr.Addr()] = true
			}
		}
	}
	for t := range s.TasksOn(id) {
		add(t.Networks...)
	}
	for standalone := range s.StandaloneAttachments.All() {
		add(standalone.Network)
	}
	return used
}

// reserveAddresses adds the addresses of a subnet that no container gets.
func reserveAddresses(c network.IPAMConfig, used map[netip.Addr]bool) {
	used[c.Gateway] = true
	for _, addr := range c.AuxAddress {
		used[addr] = true
	}
	first := c.Subnet.Masked().Addr()
	if first.Is4() && c.Subnet.Bits() == 31 {
		return // both addresses are hosts
	}
	used[first] = true
	if first.Is4() {
		broadcast := first.As4()
		for bit := c.Subnet.Bits(); bit < 32; bit++ {
			broadcast[bit/8] |= 0x80 >> (bit % 8)
		}
		used[netip.AddrFrom4(broadcast)] = true
	}
}

func subnetStatus(c network.IPAMConfig, used map[netip.Addr]bool) (status network.SubnetStatus) {
	pool, inPool := cmp.Or(c.IPRange, c.Subnet), uint64(0)
	for addr := range used {
		if c.Subnet.Contains(addr) {
			status.IPsInUse++
		}
		if pool.Contains(addr) {
			inPool++
		}
	}
	status.DynamicIPsAvailable = math.MaxUint64 // the API's value for more than that
	if bits := pool.Addr().BitLen() - pool.Bits(); bits < 64 || bits == 64 && inPool > 0 {
		status.DynamicIPsAvailable = 1<<bits - inPool
	}
	return status
}
