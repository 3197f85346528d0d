// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"net/netip"

	"skep/net/endpoint"
	"skep/net/link"
)

// removal is the removal of one endpoint's devices and connections.
type removal struct {
	devices   []string
	addresses []netip.Addr
	done      bool
	err       error
}

// unplug removes devices of the namespace at path.
func (a *Attach) unplug(ctx context.Context, path string, devices []endpoint.Device) error {
	veths := &removal{}
	for _, d := range devices {
		if d.Veth != "" {
			veths.devices, veths.addresses = append(veths.devices, d.Veth), append(veths.addresses, addressesOf(d)...)
		} else if link.Pinned(path) {
			if err := link.Within(path, func() error { return link.RemoveDevice(d.Interface) }); err != nil {
				return err
			}
		}
	}
	if len(veths.devices) == 0 {
		return nil
	}
	return a.removeVeths(ctx, veths)
}

// removeVeths removes an endpoint's devices and then ends its connections. The kernel
// takes as long for many endpoints as for one. So the first caller does the work for
// all that wait.
func (a *Attach) removeVeths(ctx context.Context, mine *removal) error {
	a.mu.Lock()
	a.removals = append(a.removals, mine)
	a.mu.Unlock()
	select {
	case token := <-a.removing:
		defer func() { a.removing <- token }()
	case <-ctx.Done():
		return context.Cause(ctx) // the next caller does it
	}
	a.mu.Lock()
	if mine.done {
		defer a.mu.Unlock()
		return mine.err
	}
	batch := a.removals
	a.removals = nil
	a.mu.Unlock()
	err := a.removeDevices(batch)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, u := range batch {
		u.done, u.err = true, err
	}
	return err
}

func (a *Attach) removeDevices(batch []*removal) error {
	var devices []string
	var addrs []netip.Addr
	for _, u := range batch {
		devices = append(devices, u.devices...)
		addrs = append(addrs, u.addresses...)
	}
	return errors.Join(a.link.Remove(devices...), a.link.ForgetAddresses(addrs...))
}
