// SPDX-License-Identifier: Apache-2.0

package link_test

import (
	"errors"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"

	"skep/net/link"
)

func TestHasPublicIPv6(t *testing.T) {
	for _, c := range []struct {
		address  string
		up, want bool
	}{
		{address: "2001:db8::1/64", up: true, want: true},
		{address: "2001:db8::1/64"},
		{address: "fd00::1/64", up: true},
		{address: "fe80::1/64", up: true},
		{address: "192.0.2.1/24", up: true},
	} {
		path := filepath.Join(t.TempDir(), "ns")
		var got bool
		err := link.Create(path, func() error {
			device := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "uplink"}}
			err := netlink.LinkAdd(device)
			if c.up {
				err = errors.Join(err, netlink.LinkSetUp(device))
			}
			err = errors.Join(err, netlink.AddrAdd(device, &netlink.Addr{IPNet: link.IPNet(netip.MustParsePrefix(c.address))}))
			got = link.HasPublicIPv6()
			return err
		})
		if err = errors.Join(err, link.Remove(path)); err != nil {
			t.Fatal(err)
		}
		if got != c.want {
			t.Errorf("with %s on a device whose up flag is %v: got %v", c.address, c.up, got)
		}
	}
}
