// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/net/publish"
	"skep/store/errkind"
)

// reserve gives next its devices and ports: those of old that it still needs, and new ones
// with their addresses. If it fails, nothing more is reserved than before.
func (reg *registry) reserve(old, next *record) error {
	reg.mu.Lock()
	err := reg.reserveDevices(old, next)
	if err == nil {
		err = reg.reservePorts(old, next)
	}
	if err == nil {
		err = reg.reservePorts6(old, next)
	}
	reg.mu.Unlock()
	if err == nil {
		reg.bridge.describe(next)
		return nil
	}
	reg.unreserve(next, old)
	if _, used := errors.AsType[*publish.InUseError](err); used {
		id := next.Requested.ID
		return fmt.Errorf("driver failed programming external connectivity on endpoint %s (%s): %w",
			cmp.Or(reg.name(id), shortID(id)), next.Made.EndpointID, err)
	}
	return err
}

// unreserve releases the addresses and ports that r has and kept has not.
func (reg *registry) unreserve(r, kept *record) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, d := range r.devicesBeyond(kept) {
		reg.networks[d.Network].release(r.Requested.ID, d)
	}
	if len(kept.Made.Ports) == 0 {
		reg.ports.Release(r.Made.Ports)
	}
	if len(kept.Made.Ports6) == 0 {
		reg.ports.Release(r.Made.Ports6)
	}
}

// wanted returns the networks on which an endpoint has devices.
func (b *defaultBridge) wanted(e endpoint.Endpoint) []endpoint.Local {
	id := b.IDs[onBridge]
	if e.Network != onBridge || e.Internal && len(e.Ports) == 0 || localOn(e, id).Network != "" {
		return e.Locals
	}
	return append(slices.Clip(e.Locals), endpoint.Local{Network: id, Name: onBridge})
}

// reserveDevices sets the devices of next, the oldest first. The caller holds mu.
func (reg *registry) reserveDevices(old, next *record) error {
	wanted := reg.bridge.wanted(next.Requested)
	for _, d := range old.Made.Devices {
		if slices.ContainsFunc(wanted, func(l endpoint.Local) bool { return l.Network == d.Network }) {
			next.Made.Devices = append(next.Made.Devices, d)
		}
	}
	for _, l := range wanted {
		if _, ok := next.Made.DeviceOn(l.Network); ok {
			continue
		}
		n := reg.networks[l.Network]
		if n == nil || !n.open || n.ConfigOnly {
			return errkind.Errorf(errdefs.ErrNotFound, "network %s not found", l.Name)
		}
		name, err := interfaceName(next.Requested, slices.Concat(old.Made.Devices, next.Made.Devices), l, n.Settings.Prefix)
		if err != nil {
			return err
		}
		d := endpoint.Device{Network: n.ID, Interface: name, EndpointID: next.Made.EndpointID}
		if l.UserDefined() {
			d.EndpointID = endpoint.OverlayEndpointID(next.Requested.ID, n.ID)
		}
		if err = n.allocate(next.Requested.ID, l, &d); err != nil {
			n.release(next.Requested.ID, d)
			return fmt.Errorf("connect to network %s: %w", n.Name, err)
		}
		if n.bridge != "" {
			d.Veth = reg.scope.device(d.Addresses[0].Addr())
		}
		next.Made.Devices = append(next.Made.Devices, d)
	}
	return nil
}

// interfaceName returns the name of a new device inside the container: the user's, or the
// first free one.
func interfaceName(e endpoint.Endpoint, devices []endpoint.Device, l endpoint.Local, prefix string) (string, error) {
	used := map[string]bool{"lo": true}
	for i, o := range e.Overlays {
		if !o.Ingress {
			used[cmp.Or(o.Interface, fmt.Sprint("eth", i))] = true
		}
	}
	for _, d := range devices {
		used[d.Interface] = true
	}
	for _, other := range e.Locals {
		if other.Network != l.Network && other.Interface != "" {
			used[other.Interface] = true
		}
	}
	if l.Interface != "" {
		if err := endpoint.CheckInterfaceName(l.Interface); err != nil {
			return "", errkind.Errorf(errdefs.ErrInvalidArgument, "interface %q: %w", l.Interface, err)
		}
		if used[l.Interface] {
			return "", errkind.Errorf(errdefs.ErrConflict, "the container already has an interface %s", l.Interface)
		}
		return l.Interface, nil
	}
	if !l.UserDefined() && e.Interface != "" && !used[e.Interface] {
		return e.Interface, nil
	}
	for i := 0; ; i++ {
		if name := fmt.Sprint(cmp.Or(prefix, "eth"), i); !used[name] {
			return name, nil
		}
	}
}

// describe sets the fields of an attachment that are about the default bridge.
func (b *defaultBridge) describe(r *record) {
	if len(r.Made.Devices) > 0 {
		r.Made.Gateway, r.Made.Nameserver = b.Gateway.String(), Nameservers(b.hasIPv6.Load())
	}
	if d, ok := r.Made.DeviceOn(b.IDs[onBridge]); ok {
		r.Made.Address, r.Made.MAC, r.Made.Interface = d.Addresses[0].String(), d.MAC, d.Veth
	}
}
