// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
)

// Attached returns a container's attachments, in the order of the networks' IDs.
func (o *Overlay) Attached(id string) []Attachment {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []Attachment
	for _, network := range slices.Sorted(maps.Keys(o.endpoints[id])) {
		out = append(out, o.endpoints[id][network].Attachment)
	}
	return out
}

func (o *Overlay) find(id, network string) (endpoint, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	e, ok := o.endpoints[id][network]
	return e, ok
}

// endpointsOf returns the endpoints on a network, in the order of their ports.
func (o *Overlay) endpointsOf(network string) []endpoint {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []endpoint
	for _, places := range o.endpoints {
		if e, ok := places[network]; ok {
			out = append(out, e)
		}
	}
	return sorted(out)
}

// Stats returns the counters of a container's devices, by their names inside.
func (o *Overlay) Stats(id string) (map[string]container.NetworkStats, error) {
	out := map[string]container.NetworkStats{}
	for _, a := range o.Attached(id) {
		o.mu.Lock()
		s := o.segments[a.Network]
		o.mu.Unlock()
		if s == nil {
			continue
		}
		<-s.lock
		if s.link != nil {
			st, err := s.link.PeerStats(portName(id, a.Network))
			if err != nil {
				s.unlock()
				return nil, fmt.Errorf("read counters: %w", err)
			}
			out[a.Interface] = st
		}
		s.unlock()
	}
	return out, nil
}

// Traffic returns the counters of a network's VXLAN device: its traffic with other nodes.
// They are nil if the network is not on this node.
func (o *Overlay) Traffic(ctx context.Context, network string) (*container.NetworkStats, error) {
	s, err := o.lockSegment(ctx, network)
	if s == nil {
		return nil, err
	}
	defer s.unlock()
	if s.link == nil {
		return nil, nil
	}
	stats, err := s.link.Stats(vxlanName)
	if err != nil {
		return nil, fmt.Errorf("read counters: %w", err)
	}
	return &stats, nil
}
