// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Vxlan describes a device that sends frames to other nodes in UDP packets.
type Vxlan struct {
	Name  string
	VNI   uint32
	Port  uint16
	Local netip.Addr // the source address
	MTU   int
	// The devices of this package have none of these. Learning learns the nodes of
	// MACs from frames, Flooding sends frames to unknown MACs to all nodes, and
	// NoProxy does not answer ARP for known neighbours.
	Learning, Flooding, NoProxy bool
}

// ErrVxlanExists says that another device has the same VNI and port.
var ErrVxlanExists = errors.New("another device has this VNI and port")

// AddVxlan makes the device, not yet up, in the namespace pinned at path. Its UDP
// socket is in c's namespace. The device sends frames only to MACs that it has an
// entry for, and answers ARP and neighbour discovery for neighbours that it has an
// entry for.
func (c *Conn) AddVxlan(v Vxlan, path string) error {
	ns, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("add vxlan %s: %w", v.Name, err)
	}
	defer func() { _ = ns.Close() }()
	// The device is made in its namespace by one request. So it is never left in c's
	// namespace if this process dies.
	err = c.h.LinkAdd(&netlink.Vxlan{
		LinkAttrs: netlink.LinkAttrs{Name: v.Name, MTU: v.MTU, TxQLen: -1, Namespace: netlink.NsFd(ns.Fd())},
		VxlanId:   int(v.VNI), Port: int(v.Port), SrcAddr: v.Local.AsSlice(), Proxy: true,
	})
	switch {
	case errors.Is(err, unix.EEXIST):
		err = ErrVxlanExists
	case errors.Is(err, unix.EOPNOTSUPP):
		err = fmt.Errorf("this kernel has no built-in VXLAN support, and the vxlan module is not loaded: %w", err)
	}
	if err != nil {
		return fmt.Errorf("add vxlan with VNI %d on port %d: %w", v.VNI, v.Port, err)
	}
	return nil
}
