// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"golang.org/x/sync/errgroup"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/store/errkind"
)

// The node's networks.
const (
	onBridge = "bridge"
	onHost   = "host"
	onNone   = "none"
)

// eth0 is the default name of a container's device.
const eth0 = "eth0"

// Connect connects an endpoint. If the endpoint is connected in the same way already,
// Connect changes nothing, and if it is connected in another way, it is connected
// anew.
//
// Connect only records the endpoint's overlays. Their devices are added by
// net/overlay.
func (a *Attach) Connect(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error) {
	if err := checkID(e.ID); err != nil {
		return endpoint.Attachment{}, err
	}
	if err := a.confinement.follow(ctx, a.publish); err != nil {
		return endpoint.Attachment{}, err
	}
	_ = a.startIPv6(ctx) // the container starts without it, and Repair reports why
	e = withDefaultNetwork(e)
	done, err := a.busy.Lock(ctx, e.ID)
	if err != nil {
		return endpoint.Attachment{}, err
	}
	defer done()
	r := a.record(e.ID)
	if r != nil {
		if r.serves(e) {
			return r.attachment(), nil
		}
		if err = a.disconnect(ctx, r); err != nil {
			return endpoint.Attachment{}, err
		}
	}
	if !slices.Contains([]string{onBridge, onHost, onNone, endpoint.OnlyLocals}, e.Network) {
		return endpoint.Attachment{}, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", e.Network)
	}
	r = a.newRecord(e)
	if err = a.connect(ctx, r); err != nil {
		return endpoint.Attachment{}, err
	}
	return r.attachment(), nil
}

// newRecord returns the record of an endpoint, without devices and ports.
func (a *Attach) newRecord(e endpoint.Endpoint) *record {
	r := &record{Requested: e.Clone(), Made: endpoint.Attachment{Endpoint: e.Clone()}}
	r.Made.EndpointID, r.Made.NetworkID, r.Made.Ports = endpointID(e.ID), a.bridge.IDs[e.Network], nil
	if e.Network != onHost {
		r.Made.Namespace = a.store.namespace(e.ID)
	}
	return r
}

// Serves reports whether the endpoint is connected in this way, so that Connect would
// change nothing.
func (a *Attach) Serves(e endpoint.Endpoint) bool {
	r := a.record(e.ID)
	return r != nil && r.serves(withDefaultNetwork(e))
}

func (r *record) serves(e endpoint.Endpoint) bool {
	return bytes.Equal(requestKey(r.Requested), requestKey(e)) && r.namespaceExists()
}

// withDefaultNetwork returns the endpoint with the network that an empty name stands
// for.
func withDefaultNetwork(e endpoint.Endpoint) endpoint.Endpoint {
	if e.Network == "" || e.Network == "default" {
		e.Network = onBridge
	}
	return e
}

// requestKey returns the same bytes for endpoints that are requested in the same way,
// whether they were read from a record or not.
func requestKey(e endpoint.Endpoint) []byte {
	if len(e.Ports) == 0 {
		e.Ports = nil
	}
	b, err := json.Marshal(e)
	if err != nil {
		panic(fmt.Sprintf("endpoint %+v: %v", e, err)) // all of its fields can be marshalled
	}
	return b
}

// namespaceExists reports whether an endpoint's namespace still exists.
func (r *record) namespaceExists() bool {
	return r.Made.Namespace == "" || link.Pinned(r.Made.Namespace)
}

// connect reserves the addresses and the ports, makes the devices and publishes the
// ports. If a step fails, the earlier ones are undone. What a crash leaves has no
// record, and the next process removes it.
func (a *Attach) connect(ctx context.Context, r *record) error {
	none := &record{}
	if err := a.reserve(none, r); err != nil {
		return err
	}
	if err := a.build(r); err != nil {
		err = errors.Join(err, a.dismantle(context.WithoutCancel(ctx), r))
		a.unreserve(r, none)
		return err
	}
	a.announce(none, r)
	if err := a.publishPorts(ctx, none, r); err != nil {
		return errors.Join(err, a.disconnect(context.WithoutCancel(ctx), r))
	}
	return nil
}

// publishPorts updates the rules after the change of an endpoint, if it has or had ports.
func (a *Attach) publishPorts(ctx context.Context, old, next *record) error {
	if len(old.Made.Published())+len(next.Made.Published()) == 0 {
		return nil
	}
	err := a.publish(ctx)
	if err == nil {
		err = a.forgetUDP(next)
	}
	if err != nil {
		return fmt.Errorf("publish ports: %w", err)
	}
	return nil
}

func shortID(id string) string { return id[:min(12, len(id))] }

// build makes the namespace and the devices, and saves the record.
func (a *Attach) build(r *record) error {
	if r.Made.Namespace == "" {
		return a.save(r)
	}
	if err := link.Remove(r.Made.Namespace); err != nil {
		return err
	}
	hairpin := filtersBridges()
	if err := link.Create(r.Made.Namespace, func() error { return errors.Join(link.Loopback(), a.plug(&record{}, r, hairpin)) }); err != nil {
		return err
	}
	if r.address().IsValid() {
		a.saveNext()
	}
	return a.save(r)
}

// save records the endpoint, in memory and on disk.
func (a *Attach) save(r *record) error {
	if err := a.store.save(r); err != nil {
		return fmt.Errorf("save attachment: %w", err)
	}
	a.setRecord(r)
	return nil
}

// forgetUDP deletes the tracked UDP connections to the endpoint's ports. Otherwise
// packets of senders that began before the port was published would not be translated.
func (a *Attach) forgetUDP(r *record) error {
	for _, p := range r.Made.Published() {
		if p.Protocol != network.UDP {
			continue
		}
		forget := a.link.ForgetPort
		if p.AtIPv6() {
			forget = a.link.ForgetPort6
		}
		if err := forget(p.Host); err != nil {
			return err
		}
	}
	return nil
}

// filtersBridges reports whether the kernel passes bridged frames to the packet
// filter.
func filtersBridges() bool {
	b, err := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-iptables")
	return err == nil && strings.TrimSpace(string(b)) == "1"
}

// Disconnect removes an endpoint and ends its connections. It is no error if the
// endpoint does not exist.
func (a *Attach) Disconnect(ctx context.Context, id string) error {
	done, err := a.busy.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer done()
	r := a.record(id)
	if r == nil {
		return nil
	}
	return a.disconnect(ctx, r)
}

// disconnect removes the endpoint's rules, then its devices. It removes the record
// first, so that the next process removes what a crash leaves. If it fails, the next
// call tries again.
func (a *Attach) disconnect(ctx context.Context, r *record) error {
	id := r.Requested.ID
	a.deleteRecord(id)
	err := a.dismantle(ctx, r)
	if err != nil {
		a.setRecord(r)
		return fmt.Errorf("disconnect %s: %w", shortID(id), err)
	}
	a.announce(r, &record{})
	a.unreserve(r, &record{})
	return nil
}

func (a *Attach) dismantle(ctx context.Context, r *record) error {
	if err := a.store.remove(r.Requested.ID); err != nil {
		return err
	}
	if len(r.Made.Published()) > 0 {
		if err := a.publish(ctx); err != nil {
			return err
		}
	}
	if err := a.remover.unplug(ctx, r.Made.Namespace, r.Made.Devices); err != nil {
		return err
	}
	if r.Made.Namespace != "" {
		return link.Remove(r.Made.Namespace)
	}
	return nil
}

// Retain disconnects all endpoints but these.
func (a *Attach) Retain(ctx context.Context, ids []string) error {
	others := slices.DeleteFunc(a.endpointIDs(), func(id string) bool { return slices.Contains(ids, id) })
	errs := make([]error, len(others))
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for i, id := range others {
		g.Go(func() error {
			errs[i] = a.Disconnect(ctx, id)
			return nil // the others are tried all the same
		})
	}
	_ = g.Wait()
	return errors.Join(errs...)
}

// maxParallel limits how many endpoints Retain disconnects at a time.
const maxParallel = 32
