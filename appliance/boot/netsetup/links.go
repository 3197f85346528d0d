package netsetup

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// carrierCheck is the interval in milliseconds at which a bond checks the carrier of its
// cards.
const carrierCheck = 100

func createBond(s spec) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = s.Name
	bond := netlink.NewLinkBond(attrs)
	bond.Mode, bond.Miimon = netlink.StringToBondMode(s.Bond.Mode), carrierCheck
	return create(bond)
}

func createVLAN(s spec) (parent netlink.Link, err error) {
	if parent, err = netlink.LinkByName(s.VLAN.On); err != nil {
		return nil, fmt.Errorf("VLAN %d: find its parent interface %s: %w", s.VLAN.ID, s.VLAN.On, err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex = s.Name, parent.Attrs().Index
	return parent, create(&netlink.Vlan{LinkAttrs: attrs, VlanId: s.VLAN.ID})
}

// create creates a bond or VLAN, unless it exists. It replaces one with other settings,
// such as the bond0 that the kernel creates when it loads the driver.
func create(link netlink.Link) error {
	name := link.Attrs().Name
	old, err := netlink.LinkByName(name)
	if err != nil {
		if err = netlink.LinkAdd(link); errors.Is(err, unix.EEXIST) {
			old, _ = netlink.LinkByName(name)
		}
	}
	switch {
	case old == nil:
	case old.Type() != link.Type():
		err = fmt.Errorf("an interface of type %s already has this name", old.Type())
	case same(old, link):
		err = nil
	default:
		err = errors.Join(netlink.LinkDel(old), netlink.LinkAdd(link))
	}
	if err != nil {
		return fmt.Errorf("create %s %s: %w", link.Type(), name, err)
	}
	return nil
}

func same(old, link netlink.Link) bool {
	switch o := old.(type) {
	case *netlink.Bond:
		b, ok := link.(*netlink.Bond)
		return ok && o.Mode == b.Mode && o.Miimon == b.Miimon
	case *netlink.Vlan:
		v, ok := link.(*netlink.Vlan)
		return ok && o.VlanId == v.VlanId && o.ParentIndex == v.ParentIndex
	}
	return false
}

// deleteLink deletes a bond or VLAN. A VLAN may have gone with its parent.
func deleteLink(index int) error {
	err := netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}})
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove the interface: %w", err)
	}
	return nil
}

func bringUp(link netlink.Link) error {
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring the interface up: %w", err)
	}
	return nil
}

// setLink sets the bond and the MTU of a device, and switches it on. If defaultMTU is 0,
// the default is the MTU that the device had.
func (d *device) setLink(link netlink.Link, defaultMTU int) (err error) {
	if d.spec.master != "" {
		return d.join(link)
	}
	if d.bonded {
		if err = netlink.LinkSetNoMaster(link); err != nil {
			return fmt.Errorf("remove the interface from its bond: %w", err)
		}
		d.bonded = false
		if link, err = netlink.LinkByIndex(d.index); err != nil { // it is down now, with its old MTU
			return err
		}
	}
	return errors.Join(d.setMTU(link, defaultMTU), bringUp(link))
}

func (d *device) setMTU(link netlink.Link, defaultMTU int) error {
	leased := 0
	if l := d.leases[dhcp4]; l != nil {
		leased = l.mtu
	}
	mtu := cmp.Or(d.spec.MTU, leased, defaultMTU, d.ownMTU)
	if mtu == 0 || mtu == link.Attrs().MTU {
		return nil
	}
	d.ownMTU = cmp.Or(d.ownMTU, link.Attrs().MTU)
	// A card that cannot have the server's MTU works with its own.
	if err := netlink.LinkSetMTU(link, mtu); err != nil && (d.spec.MTU != 0 || leased == 0) {
		return fmt.Errorf("set an MTU of %d: %w", mtu, err)
	}
	return nil
}

// join adds a card to its bond, which then sets its MTU. The card must be down for that.
func (d *device) join(link netlink.Link) error {
	master, err := netlink.LinkByName(d.spec.master)
	if err == nil && master.Type() != "bond" {
		err = errors.New("that interface is not a bond")
	}
	if err == nil && link.Attrs().MasterIndex != master.Attrs().Index {
		d.bonded = true
		// The bond switches the card on. One that it refuses stays off: an event would cause the next pass.
		err = errors.Join(netlink.LinkSetDown(link), netlink.LinkSetMaster(link, master))
	}
	if err != nil {
		return fmt.Errorf("add the interface to %s: %w", d.spec.master, err)
	}
	return nil
}
