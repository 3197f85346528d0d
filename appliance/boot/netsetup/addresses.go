package netsetup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

// wantedAddresses returns the addresses with the ends of their leases, the fixed ones first.
func (d *device) wantedAddresses() (all []netip.Prefix, until map[netip.Prefix]time.Time) {
	all, until = slices.Clone(d.spec.Addresses), map[netip.Prefix]time.Time{}
	for _, l := range d.held() {
		fixed := slices.ContainsFunc(d.spec.Addresses, func(p netip.Prefix) bool { return p.Addr() == l.address.Addr() })
		if l.address.IsValid() && !fixed {
			all = append(all, l.address)
			until[l.address] = l.until
		}
	}
	return all, until
}

func (d *device) setAddresses(nic netlink.Link, now time.Time) error {
	wanted, until := d.wantedAddresses()
	var errs []error
	for p := range d.addresses {
		if !slices.Contains(wanted, p) {
			errs = append(errs, d.removeAddress(nic, p))
		}
	}
	present, err := listAddresses(nic)
	if err != nil {
		return err
	}
	for _, p := range wanted {
		end, added := d.addresses[p]
		if !added || !end.Equal(until[p]) || !slices.ContainsFunc(present, func(a netlink.Addr) bool { return link.Prefix(a.IPNet) == p }) {
			errs = append(errs, d.addAddress(nic, p, until[p], now))
		}
	}
	return errors.Join(errs...)
}

func (d *device) addAddress(nic netlink.Link, p netip.Prefix, until, now time.Time) error {
	a := &netlink.Addr{IPNet: ipNet(p)}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD // the node cannot listen at it during duplicate detection
	}
	if !until.IsZero() {
		a.ValidLft = int(min(until.Sub(now), forever)/time.Second) + 1
		a.PreferedLft = a.ValidLft
	}
	if err := netlink.AddrReplace(nic, a); err != nil {
		return fmt.Errorf("add address %s: %w", p, err)
	}
	d.addresses[p] = until
	return nil
}

func (d *device) removeAddress(nic netlink.Link, p netip.Prefix) error {
	// Otherwise the kernel also removes the other addresses of the subnet. If this fails,
	// they are added again.
	_ = os.WriteFile("/proc/sys/net/ipv4/conf/"+d.name+"/promote_secondaries", []byte("1"), 0)
	if err := netlink.AddrDel(nic, &netlink.Addr{IPNet: ipNet(p)}); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove address %s: %w", p, err)
	}
	delete(d.addresses, p)
	return nil
}

// listAddresses leaves out floating addresses, which are the swarm's.
func listAddresses(of netlink.Link) ([]netlink.Addr, error) {
	all, err := link.List(func() ([]netlink.Addr, error) { return netlink.AddrList(of, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return slices.DeleteFunc(all, link.IsFloating), nil
}

// observe reads the carrier and the addresses from the kernel.
func (d *device) observe(now time.Time) error {
	nic, err := netlink.LinkByIndex(d.index)
	if err != nil {
		return err
	}
	const running = unix.IFF_RUNNING | unix.IFF_LOWER_UP
	if carrier := nic.Attrs().RawFlags&running == running; carrier != d.carrier || d.since.IsZero() {
		d.carrier, d.since = carrier, now
	}
	present, err := listAddresses(nic)
	if err != nil {
		return err
	}
	d.usable = nil
	for _, a := range present {
		if a.Flags&unix.IFA_F_TENTATIVE == 0 {
			d.usable = append(d.usable, link.Prefix(a.IPNet).Addr())
		}
	}
	slices.SortStableFunc(d.usable, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) })
	return nil
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

// addrsOf leaves out what is not the address of a host.
func addrsOf(ips []net.IP) (all []netip.Addr) {
	for _, ip := range ips {
		if a := addrOf(ip); a.IsValid() && !a.IsUnspecified() {
			all = append(all, a)
		}
	}
	return all
}
