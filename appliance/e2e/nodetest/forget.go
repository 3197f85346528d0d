package nodetest

import (
	"fmt"
	"net/netip"

	"skep/net/link"
)

// Forget deletes the forwarding entries for an address on an overlay network from the node's
// kernel, behind the node's back. The network is given by its ID.
func (n *Node) Forget(network string, addr netip.Addr) error {
	path := n.Path("data", "run", "overlay", "netns", network[:12])
	return n.Do(func() error { return within(path, func() error { return forget(addr) }) })
}

func forget(addr netip.Addr) error {
	return dropEntries(func(all []link.Entry) ([]link.Entry, error) {
		drop := leading(all, addr)
		if len(drop) < 2 {
			return nil, fmt.Errorf("what leads to %s is %v", addr, drop)
		}
		return drop, nil
	})
}

// dropEntries deletes those entries of the VXLAN device in this thread's namespace that
// choose returns.
func dropEntries(choose func(all []link.Entry) ([]link.Entry, error)) error {
	conn, err := link.Open()
	if err != nil {
		return err
	}
	defer conn.Close()
	tunnel, _, err := conn.Device("vxlan0")
	if err != nil {
		return err
	}
	all, err := conn.Entries()
	if err != nil {
		return err
	}
	drop, err := choose(all[tunnel.Index])
	if err != nil {
		return err
	}
	return conn.Program(tunnel.Index, nil, drop)
}

// leading returns the neighbour entry of an address and the forwarding entry of its MAC
// address.
func leading(all []link.Entry, addr netip.Addr) (list []link.Entry) {
	for _, e := range all {
		if e.Table != link.Neighbours || e.Address != addr {
			continue
		}
		list = append(list, e)
		for _, f := range all {
			if f.Table == link.VxlanFDB && f.MAC == e.MAC {
				list = append(list, f)
			}
		}
	}
	return list
}
