// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"errors"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/store/errkind"
)

// Amend changes the networks and the DNS configuration of a connected endpoint. Its ports
// stay as they were requested, and devices that it keeps are not touched. The devices of
// overlays are added by others.
func (a *Attach) Amend(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error) {
	done, err := a.busy.Lock(ctx, e.ID)
	if err != nil {
		return endpoint.Attachment{}, err
	}
	defer done()
	old := a.record(e.ID)
	if old == nil {
		return endpoint.Attachment{}, errkind.Errorf(errdefs.ErrNotFound, "endpoint %s not found", shortID(e.ID))
	}
	e.Network, e.Ports, e.Interface = cmp.Or(e.Network, old.Requested.Network), old.Requested.Ports, old.Requested.Interface
	if err = checkKept(old, e); err != nil {
		return endpoint.Attachment{}, err
	}
	next := a.newRecord(e)
	if err = a.amend(context.WithoutCancel(ctx), old, next); err != nil {
		return endpoint.Attachment{}, err
	}
	return next.attachment(), nil
}

// checkKept refuses settings for a device that exists without them: the one on the default
// bridge that a container on the swarm's networks has.
func checkKept(old *record, e endpoint.Endpoint) error {
	for _, d := range old.Made.Devices {
		l := localOn(e, d.Network)
		if !shown(old.Requested, d) && len(l.MAC)+len(l.Interface)+len(l.LinkLocal)+len(l.Sysctls) > 0 {
			return errkind.Errorf(errdefs.ErrConflict, "the container already has the interface %s on network %s; stop the container to change that interface's settings", d.Interface, l.Name)
		}
	}
	return nil
}

// amend adds the new devices, replaces the record, and then removes the old devices. So a
// crash leaves only devices without a record, which the next process removes.
func (a *Attach) amend(ctx context.Context, old, next *record) error {
	if err := a.reserve(old, next); err != nil {
		return err
	}
	path, hairpin := old.Made.Namespace, filtersBridges()
	err := link.Within(path, func() error { return a.plug(old, next, hairpin) })
	if err == nil {
		err = a.save(next)
	}
	if err != nil {
		err = errors.Join(err, a.remover.unplug(ctx, path, next.devicesBeyond(old)), link.Within(path, func() error {
			return errors.Join(route(next, old), a.bridge.limitToReplies(next, old))
		}))
		a.unreserve(next, old)
		return err
	}
	err = errors.Join(a.publishPorts(ctx, old, next), a.remover.unplug(ctx, path, old.devicesBeyond(next)))
	a.announce(old, next)
	a.unreserve(old, next)
	return err
}
