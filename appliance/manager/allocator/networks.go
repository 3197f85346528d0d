package allocator

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/net/ipam"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// The range from which VNIs are chosen. Lower ones are left to users.
const (
	firstVNI = 4096
	lastVNI  = object.MaxVNI
)

// defaultSubnetBits is the size of IPv4 subnets where the swarm has none of its own.
const defaultSubnetBits = 24

// sparePool is used when the nodes route all of the default pool. Bridge networks begin after it.
const sparePool = "172.16.0.0/16"

func unallocated(snap *store.Snapshot) (todo []*object.Network) {
	for n := range snap.Networks.All() {
		if n.VNI == 0 && !n.PendingDelete {
			todo = append(todo, n)
		}
	}
	return todo
}

// allocateNetworks allocates the subnets and VNIs of networks, the oldest network first.
func (r *round) allocateNetworks() {
	todo := unallocated(r.snap)
	if len(todo) == 0 {
		return
	}
	slices.SortStableFunc(todo, func(a, b *object.Network) int { return a.CreatedAt.Compare(b.CreatedAt) })
	l := survey(r.snap)
	l.routed = r.Routed
	if slices.ContainsFunc(todo, func(n *object.Network) bool { return n.ID == r.untold.network }) {
		r.lastVNI = r.untold.after // what was given then was never written
	}
	if r.lastVNI != 0 {
		l.lastVNI = r.lastVNI
	}
	r.untold = untold{after: l.lastVNI}
	defer func() { r.lastVNI = l.lastVNI }()
	for _, old := range todo {
		n := old.Clone().(*object.Network)
		n.Problem = ""
		if err := l.allot(n); err != nil {
			n = old.Clone().(*object.Network)
			n.Problem = err.Error()
		}
		if n.VNI == 0 && n.Problem == old.Problem {
			continue
		}
		r.networks[n.ID] = n
		r.changes.Update = append(r.changes.Update, n)
		if n.VNI != 0 {
			if r.untold.network == "" {
				r.untold.network = n.ID
			}
			l.occupy(n)
			r.ledger.giveNetwork(n)
		}
	}
}

// land is what networks use, and the pools for more.
type land struct {
	pools    []ipam.Range // of IPv4
	v6       ipam.Range
	networks []*object.Network // that have their part
	vnis     map[uint32]*object.Network
	// lastVNI is the number that was chosen last, as far as can be told from the
	// networks: that of the newest.
	lastVNI uint32
	// taken are the networks' subnets, and the addresses of nodes: a network
	// around them could not reach them.
	taken  []netip.Prefix
	routed []netip.Prefix
}

func survey(snap *store.Snapshot) *land {
	l := &land{vnis: map[uint32]*object.Network{}, lastVNI: lastVNI}
	if c := snap.Cluster(); c != nil {
		l.pools, l.v6 = pools(c), UniqueLocal(c.ID)
		l.lastVNI = StartVNI(c.ID) - 1
	}
	var newest *object.Network
	for n := range snap.Networks.All() {
		if n.VNI == 0 {
			continue
		}
		l.occupy(n)
		if _, wanted, _ := n.WantedVNI(); !wanted && newer(n, newest) {
			newest, l.lastVNI = n, n.VNI
		}
	}
	for n := range snap.Nodes.All() {
		for _, text := range []string{n.DataPath, n.Status.Addr} {
			if a, err := netip.ParseAddr(text); err == nil && !a.IsUnspecified() {
				a = a.Unmap().WithZone("")
				l.taken = append(l.taken, netip.PrefixFrom(a, a.BitLen()))
			}
		}
	}
	return l
}

func newer(n, than *object.Network) bool {
	if than == nil {
		return true
	}
	order := n.CreatedAt.Compare(than.CreatedAt)
	return order > 0 || order == 0 && n.VNI > than.VNI
}

// pools returns the ranges that IPv4 subnets are chosen from.
func pools(c *object.Cluster) (out []ipam.Range) {
	bits := cmp.Or(int(c.SubnetSize), defaultSubnetBits)
	for _, text := range c.DefaultAddrPool {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().Is4() {
			out = append(out, ipam.Range{Base: p, Bits: bits})
		}
	}
	if len(out) == 0 {
		out = []ipam.Range{{Base: netip.MustParsePrefix(object.DefaultAddrPool), Bits: bits}}
	}
	isDefault := len(out) == 1 && out[0].Base.String() == object.DefaultAddrPool
	if spare := netip.MustParsePrefix(sparePool); isDefault && bits >= spare.Bits() {
		out = append(out, ipam.Range{Base: spare, Bits: bits})
	}
	return out
}

// UniqueLocal returns the range of a swarm's IPv6 subnets. It is derived from the swarm's
// ID and is unlikely to be used by other networks (RFC 4193).
func UniqueLocal(cluster string) ipam.Range {
	sum := sha256.Sum256([]byte(cluster))
	b := [16]byte{0xfd}
	copy(b[1:6], sum[:])
	return ipam.Range{Base: netip.PrefixFrom(netip.AddrFrom16(b), 48), Bits: 64}
}

func (l *land) occupy(n *object.Network) {
	l.networks = append(l.networks, n)
	l.vnis[n.VNI] = n
	if n.IPAMOptions != nil {
		for _, c := range n.IPAMOptions.Configs {
			l.taken = append(l.taken, c.Subnet)
		}
	}
}

// allot allocates all that a network needs.
func (l *land) allot(n *object.Network) error {
	configs, err := l.subnets(n)
	if err != nil {
		return err
	}
	if n.VNI, err = l.vni(n); err != nil {
		return err
	}
	n.IPAMOptions = &swarm.IPAMOptions{Driver: swarm.Driver{Name: "default"}, Configs: configs}
	n.DriverState = swarm.Driver{Name: "overlay", Options: map[string]string{}}
	if d := n.Spec.DriverConfiguration; d != nil {
		maps.Copy(n.DriverState.Options, d.Options)
	}
	n.DriverState.Options[object.OptionVNI] = strconv.FormatUint(uint64(n.VNI), 10)
	return nil
}

// subnets returns the subnets that the user chose, and chooses one for each IP version that
// has none.
func (l *land) subnets(n *object.Network) (out []swarm.IPAMConfig, err error) {
	has := [2]bool{}
	if o := n.Spec.IPAMOptions; o != nil {
		for _, c := range o.Configs {
			if other := l.overlapping(c.Subnet); other != nil {
				return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "subnet %s overlaps with a subnet of network %s", c.Subnet, called(other))
			}
			if c.Subnet.Addr().Is6() {
				has[1] = true
			} else {
				has[0] = true
			}
			out = append(out, c)
		}
	}
	var pools [][]ipam.Range
	if !has[0] {
		pools = append(pools, l.pools)
	}
	if n.Spec.IPv6Enabled && !has[1] {
		pools = append(pools, []ipam.Range{l.v6})
	}
	for _, pool := range pools {
		free, err := ipam.FirstFree(pool, slices.Concat(l.taken, l.routed))
		if err != nil { // a network that hides some addresses is better than none, and status reports it
			free, err = ipam.FirstFree(pool, l.taken)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, swarm.IPAMConfig{Subnet: free})
	}
	for i := range out {
		if out[i].Gateway, err = gateway(n, out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// gateway returns the gateway that the user chose, or the subnet's first host address.
func gateway(n *object.Network, c swarm.IPAMConfig) (netip.Addr, error) {
	hosts, err := ipam.Hosts(c.Subnet, netip.Prefix{})
	if err == nil {
		_, err = ipam.Hosts(c.Subnet, c.Range)
	}
	if err != nil {
		return netip.Addr{}, err
	}
	g := c.Gateway
	if !g.IsValid() {
		for g = hosts.First; auxiliary(n, g); g = g.Next() {
		}
	}
	if !hosts.Contains(g) {
		return netip.Addr{}, errkind.Errorf(errdefs.ErrInvalidArgument, "no matching subnet for gateway %s", g)
	}
	return g, nil
}

func auxiliary(n *object.Network, a netip.Addr) bool {
	for _, aux := range n.Auxiliary {
		if aux == a {
			return true
		}
	}
	return false
}

// overlapping returns a network whose subnets overlap with s.
func (l *land) overlapping(s netip.Prefix) *object.Network {
	for _, n := range l.networks {
		if n.IPAMOptions == nil {
			continue
		}
		for _, c := range n.IPAMOptions.Configs {
			if c.Subnet.Overlaps(s) {
				return n
			}
		}
	}
	return nil
}

// called returns the name of a network for an error text. A removed network is marked as such:
// it releases its subnet when its last task has ended.
func called(n *object.Network) string {
	if n.PendingDelete {
		return n.Spec.Name + ", which is being removed"
	}
	return n.Spec.Name
}

// StartVNI returns the VNI of a swarm's first network. Each swarm has its own, because a node of an
// earlier swarm on the same machines may still send frames, for addresses that are in use again.
func StartVNI(cluster string) uint32 {
	sum := sha256.Sum256([]byte(cluster))
	return firstVNI + binary.BigEndian.Uint32(sum[:])%(lastVNI/2)
}

// vni returns the VNI that the user chose, or the next free one. VNIs are allocated in
// turn, since a node that was unreachable may still have a device with the VNI of a removed
// network.
func (l *land) vni(n *object.Network) (uint32, error) {
	if want, ok, err := n.WantedVNI(); ok || err != nil {
		if other := l.vnis[want]; other != nil {
			return 0, errkind.Errorf(errdefs.ErrInvalidArgument, "VXLAN ID %d is in use by network %s", want, called(other))
		}
		return want, err
	}
	for range lastVNI - firstVNI + 1 {
		if l.lastVNI++; l.lastVNI > lastVNI || l.lastVNI < firstVNI {
			l.lastVNI = firstVNI
		}
		if l.vnis[l.lastVNI] == nil {
			return l.lastVNI, nil
		}
	}
	return 0, errkind.Errorf(errdefs.ErrResourceExhausted, "no VXLAN ID is free")
}
