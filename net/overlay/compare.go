// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"

	"skep/net/link"
)

// difference is what has to be changed in a namespace. It is empty if the kernel is as
// wanted.
type difference struct {
	// faults describes the differences but for those of forwarding entries.
	faults []string
	// remove are devices that are wrong or have no endpoint.
	remove []string
	// makeBridge and makeVxlan say that the device has to be made, bridge and vxlan
	// that it has to be configured, and table that the rules have to be written.
	makeBridge, makeVxlan bool
	bridge, vxlan         bool
	table                 bool
	// addPorts are ports to be made, and setPorts those to be configured again.
	addPorts, setPorts []endpoint
	// set and drop are entries of the VXLAN device, hostSet and hostDrop those of the
	// bridge.
	set, drop, hostSet, hostDrop []link.Entry
}

// size returns the number of differences.
func (d *difference) size() int {
	return len(d.faults) + len(d.set) + len(d.drop) + len(d.hostSet) + len(d.hostDrop)
}

func (d *difference) addFault(format string, args ...any) {
	d.faults = append(d.faults, fmt.Sprintf(format, args...))
}

// compare returns the changes that turn the observed state into the wanted one. If the
// peers are not known (all is not set), no entry is removed.
func compare(want layout, wantedFDB fdb, all bool, have observed) difference {
	var d difference
	d.compareBridge(want, have)
	d.compareVxlan(want, have)
	if !have.hasTable || have.table.String() != want.table.String() {
		d.table = true
		d.addFault("the nftables table that checks source addresses was changed")
	}
	d.comparePorts(want, have)
	on := func(device string, made bool) fdb {
		if made {
			return fdb{}
		}
		return have.fdb(device)
	}
	d.set, d.drop = on(vxlanName, d.makeVxlan).diff(wantedFDB)
	host := fdb{}
	if len(want.addresses) > 0 {
		host.neighbours = wantedFDB.neighbours
	}
	d.hostSet, d.hostDrop = on(bridgeName, d.makeBridge).diff(host)
	if !all {
		d.drop, d.hostDrop = nil, nil
	}
	return d
}

func (d *difference) compareBridge(want layout, have observed) {
	br, ok := have.devices[bridgeName]
	if !ok || br.Kind != want.bridge.Kind {
		d.makeBridge, d.bridge = true, true
		d.addFault("%s is missing", bridgeName)
		if ok {
			d.remove = append(d.remove, bridgeName)
		}
		return
	}
	if !br.Up || br.MTU != want.bridge.MTU || !bytes.Equal(br.MAC, want.bridge.MAC) || !sameAddresses(want, have.addresses) {
		d.bridge = true
		d.addFault("%s is misconfigured", bridgeName)
	}
}

// sameAddresses reports whether the bridge has the wanted addresses, with the
// link-local one that belongs to IPv6 addresses.
func sameAddresses(want layout, have []netip.Prefix) bool {
	set := func(list []netip.Prefix) map[netip.Prefix]bool {
		out := map[netip.Prefix]bool{}
		for _, a := range list {
			out[a] = true
		}
		return out
	}
	return maps.Equal(set(link.HostAddresses(want.bridge.MAC, want.addresses)), set(have))
}

func (d *difference) compareVxlan(want layout, have observed) {
	t, ok := have.devices[vxlanName]
	w := want.vxlan
	if ok && t.Vxlan != nil {
		w.MTU = t.Vxlan.MTU // the MTU can be changed later
	}
	if !ok || t.Vxlan == nil || *t.Vxlan != w {
		d.makeVxlan, d.vxlan = true, true
		d.addFault("%s is missing", vxlanName)
		if ok {
			d.remove = append(d.remove, vxlanName)
		}
		return
	}
	if d.makeBridge || !t.Up || t.MTU != want.vxlan.MTU || t.Master != have.devices[bridgeName].Index || have.ports[t.Index] != vxlanPortFlags() {
		d.vxlan = true
		d.addFault("%s is misconfigured", vxlanName)
	}
}

func (d *difference) comparePorts(want layout, have observed) {
	for _, name := range slices.Sorted(maps.Keys(have.devices)) {
		if _, ok := want.ports[name]; !ok && isPort(name) {
			d.remove = append(d.remove, name)
			d.addFault("port %s has no container", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want.ports)) {
		e := want.ports[name]
		p, ok := have.devices[name]
		switch {
		case !ok && !have.containerExists[name]:
			// The container no longer exists: there is nothing to connect.
		case !ok:
			d.addPorts = append(d.addPorts, e)
			d.addFault("port %s is missing", name)
		case d.makeBridge || !p.Up || p.MTU != want.bridge.MTU || p.Master != have.devices[bridgeName].Index ||
			have.ports[p.Index] != link.PortFlags{} || !slices.Equal(have.stations(p), []link.MAC{link.MAC(e.MAC)}):
			d.setPorts = append(d.setPorts, e)
			d.addFault("port %s is misconfigured", name)
		}
	}
}

// isPort distinguishes the names of ports from those of other devices, such as the
// routing mesh's.
func isPort(name string) bool { return portForm.MatchString(name) }

var portForm = regexp.MustCompile(`^p[0-9a-f]{8}$`)
