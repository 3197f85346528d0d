// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"net/netip"
	"sync"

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

// remover removes the devices of endpoints in batches.
type remover struct {
	link *link.Conn
	// removing holds a value while nobody removes devices.
	removing chan struct{}

	mu       sync.Mutex
	removals []*removal // guarded by mu, as are their results
}

// unplug removes devices of the namespace at path.
func (r *remover) unplug(ctx context.Context, path string, devices []endpoint.Device) error {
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
	return r.removeVeths(ctx, veths)
}

// removeVeths removes an endpoint's devices and then ends its connections. The kernel
// takes as long for many endpoints as for one. So the first caller does the work for
// all that wait.
func (r *remover) removeVeths(ctx context.Context, mine *removal) error {
	r.mu.Lock()
	r.removals = append(r.removals, mine)
	r.mu.Unlock()
	select {
	case token := <-r.removing:
		defer func() { r.removing <- token }()
	case <-ctx.Done():
		return context.Cause(ctx) // the next caller does it
	}
	r.mu.Lock()
	if mine.done {
		defer r.mu.Unlock()
		return mine.err
	}
	batch := r.removals
	r.removals = nil
	r.mu.Unlock()
	err := r.removeDevices(batch)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range batch {
		u.done, u.err = true, err
	}
	return err
}

func (r *remover) removeDevices(batch []*removal) error {
	var devices []string
	var addrs []netip.Addr
	for _, u := range batch {
		devices = append(devices, u.devices...)
		addrs = append(addrs, u.addresses...)
	}
	return errors.Join(r.link.Remove(devices...), r.link.ForgetAddresses(addrs...))
}
