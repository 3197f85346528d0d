// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"skep/net/link"
)

// Set makes the node have these networks, with their peers, and no others. A network
// is left as it is if it is the same pointer as last time and has no error to repair.
// An error with one network does not keep the others from being set. It is tried again
// the next time.
func (o *Overlay) Set(ctx context.Context, networks []*Network) error {
	select {
	case token := <-o.setLock:
		defer func() { o.setLock <- token }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	wanted := map[string]*Network{}
	for _, n := range networks {
		wanted[n.ID] = n
	}
	var errs []error
	// Networks are removed first, since new ones may use their VNIs.
	for _, id := range o.networks() {
		if wanted[id] == nil {
			errs = append(errs, o.removeNetwork(ctx, id))
		}
	}
	clash := duplicateVNIs(networks)
	for _, n := range networks {
		err := n.check()
		if err == nil {
			err = clash[n.ID]
		}
		if err == nil {
			err = o.setNetwork(ctx, n)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("set network %s: %w", n.ID, err))
		}
	}
	return errors.Join(errs...)
}

// networks returns the IDs of the node's networks.
func (o *Overlay) networks() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(maps.Keys(o.segments))
}

func (o *Overlay) setNetwork(ctx context.Context, n *Network) error {
	s, err := o.lockSegment(ctx, n.ID)
	if err != nil {
		return err
	}
	if s == nil {
		return o.addNetwork(ctx, n)
	}
	defer s.unlock()
	if s.net == n && s.peersKnown && !s.dirty {
		return nil
	}
	if s.peersKnown && !s.dirty && s.net.sameButPeers(n) {
		return o.setPeers(s, n)
	}
	return o.rebuild(ctx, s, n)
}

// rebuild makes the network, whatever exists of it. It saves the record first, since
// the next process removes what has none.
func (o *Overlay) rebuild(ctx context.Context, s *segment, n *Network) error {
	s.net, s.peersKnown, s.dirty = n, true, true
	if err := o.disk.saveNetwork(n); err != nil {
		return fmt.Errorf("save network: %w", err)
	}
	_, _, err := o.converge(ctx, s)
	return err
}

// addNetwork adds a network to the node.
func (o *Overlay) addNetwork(ctx context.Context, n *Network) error {
	s := newSegment(n, o.disk.namespace(n.ID))
	o.mu.Lock()
	for _, other := range o.segments {
		if other.path == s.path {
			o.mu.Unlock()
			return fmt.Errorf("its ID has the same prefix as the ID of network %s", other.id)
		}
	}
	<-s.lock
	o.segments[n.ID] = s
	o.mu.Unlock()
	defer s.unlock()
	return o.rebuild(ctx, s, n)
}

// setPeers programs the differences between the old peers and the new ones.
func (o *Overlay) setPeers(s *segment, n *Network) error {
	ends := o.endpointsOf(s.id)
	k, few := changedPeers(s.net.Peers, n.Peers)
	s.net, s.dirty = n, true // until it is done
	if few {
		next, err := planFDBSubset(n, ends, k)
		if err := s.applyFDB(k, s.fdb.subset(k), next); err != nil {
			return err
		}
		s.dirty = false
		return err
	}
	next, err := planFDB(n, ends)
	set, drop := s.fdb.diff(next)
	if err := s.program(set, drop, s.onHost(set), s.onHost(drop)); err != nil {
		return err
	}
	s.fdb, s.dirty = next, false
	return err
}

// onHost returns the entries that the bridge gets, too, if the node is a host on the
// network: the neighbours. With permanent entries the kernel neither sends ARP
// requests nor drops entries when there are many.
func (s *segment) onHost(entries []link.Entry) []link.Entry {
	if s.net.Router == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e link.Entry) bool { return e.Table != link.Neighbours })
}

// removeNetwork removes a network with its ports. It removes the records first, so
// that the next process removes what a crash leaves.
func (o *Overlay) removeNetwork(ctx context.Context, id string) error {
	s, err := o.lockSegment(ctx, id)
	if err != nil || s == nil {
		return err
	}
	defer s.unlock()
	for _, e := range o.endpointsOf(id) {
		if err := o.disk.removeEndpoint(e); err != nil {
			return err
		}
	}
	if err := o.disk.removeNetwork(id); err != nil {
		return err
	}
	if err := s.destroy(); err != nil {
		return err
	}
	s.removed = true
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.segments, id)
	for container, places := range o.endpoints {
		delete(places, id)
		if len(places) == 0 {
			delete(o.endpoints, container)
		}
	}
	return nil
}
