package dataplane

import (
	"context"
	"net/netip"
	"reflect"
	"slices"

	"skep/net/attach"
	"skep/net/overlay"
)

// senders returns who may send frames to the networks. In the tunnel only nodes can.
func (in *input) senders(networks []*overlay.Network) (o attach.Overlays) {
	if in.view == nil || tunneled(in.view, in.self.node) || len(networks) == 0 {
		return o
	}
	o.Local = in.view.Hosts[in.self.node].Address.Unmap()
	for _, h := range in.view.Hosts {
		o.Nodes = append(o.Nodes, h.Address.Unmap())
	}
	slices.SortFunc(o.Nodes, netip.Addr.Compare)
	o.VNIs = map[uint16][]uint32{}
	for _, n := range networks {
		o.VNIs[n.Port] = append(o.VNIs[n.Port], n.VNI)
	}
	return o
}

// setGuard keeps strangers' frames from the networks. It runs before their devices are made.
func (ap *applier) setGuard(ctx context.Context, in *input, networks []*overlay.Network) error {
	senders := in.senders(networks)
	senders.Public = in.publicNodes()
	if ap.cfg.Guard == nil || reflect.DeepEqual(&senders, ap.guarded) {
		return nil
	}
	ap.guarded = nil
	if err := ap.cfg.Guard(ctx, senders); err != nil {
		return err
	}
	ap.guarded = &senders
	return nil
}
