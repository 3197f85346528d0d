package agent

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
)

// maxStreams limits the streams that the node serves at once. Further requests are ignored.
const maxStreams = 256

// describeMessage returns the node's description for the manager.
func (a *Agent) describeMessage(ctx context.Context, desc swarm.NodeDescription) wire.Describe {
	d := wire.Describe{Description: desc}
	if a.cfg.Replica != nil {
		d.Replica = a.cfg.Replica()
	}
	if a.cfg.DataPath != nil {
		d.DataPath = a.cfg.DataPath(ctx)
	}
	if a.cfg.DataPlane != nil {
		d.Boot = a.cfg.DataPlane.Boot()
	}
	if a.networks.tunneled.Load() && a.cfg.TunnelKey != nil {
		d.TunnelKey = a.cfg.TunnelKey()
	}
	return d
}

// Leave informs the manager that the node leaves the swarm. It waits for a session and for
// the manager until ctx ends.
func (a *Agent) Leave(ctx context.Context) {
	informed := make(chan struct{})
	select {
	case a.leaving <- informed:
	case <-ctx.Done():
		return
	}
	select {
	case <-informed:
	case <-ctx.Done():
	}
}

// describeIfChanged returns the node's current description and copies it to sent, or
// returns nil if it equals sent.
func (a *Agent) describeIfChanged(ctx context.Context, sent *wire.Describe) *wire.Describe {
	desc, err := a.describe(ctx)
	if err != nil {
		a.cfg.Logger.WarnContext(ctx, "could not describe the node", "err", err)
		return nil
	}
	now := a.describeMessage(ctx, desc)
	if reflect.DeepEqual(now, *sent) {
		return nil
	}
	*sent = now
	return &now
}

// deliver calls Config.Swarm and Config.Nodes, which may be slow, apart from the goroutine
// that receives messages.
func (s *session) deliver(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case sw := <-s.swarm:
			if s.agent.cfg.Swarm == nil {
				continue
			}
			switch err := s.agent.cfg.Swarm(ctx, *sw); {
			case err == nil:
				s.agent.keys.Store(sw.GossipVersion)
			case ctx.Err() == nil:
				s.agent.cfg.Logger.WarnContext(ctx, "could not apply the description of the swarm", "err", err)
			}
		case nodes := <-s.nodes:
			if s.agent.cfg.Nodes != nil {
				s.agent.cfg.Nodes(nodes)
			}
		}
	}
}

// receiveNodes updates the nodes' addresses.
func (s *session) receiveNodes(n *wire.Nodes) {
	if n.Complete {
		clear(s.nodeAddrs)
	}
	for _, p := range n.Items {
		s.nodeAddrs[p.NodeID] = p.Addr
	}
	for _, id := range n.Gone {
		delete(s.nodeAddrs, id)
	}
	if n.More {
		return
	}
	all := make([]wire.Peer, 0, len(s.nodeAddrs))
	for _, id := range slices.Sorted(maps.Keys(s.nodeAddrs)) {
		all = append(all, wire.Peer{NodeID: id, Addr: s.nodeAddrs[id]})
	}
	replace(s.nodes, all)
}

// sendInventory sends the manager the node's images.
func (s *session) sendInventory(ctx context.Context) error {
	if s.agent.cfg.ImageInventory == nil {
		return nil
	}
	err := s.agent.cfg.ImageInventory(ctx, func(h *wire.ImageInventory) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case s.inventory <- h:
			return nil
		}
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("send image inventory: %w", err) // the next session sends all again
	}
	return nil
}

// openStream serves a stream, which may outlive the session.
func (a *Agent) openStream(ctx context.Context, stream string, streams *errgroup.Group) {
	if a.cfg.OpenStream == nil {
		return
	}
	select {
	case a.streams <- struct{}{}:
	default:
		a.cfg.Logger.WarnContext(ctx, "did not open a stream for a manager: too many are open", "streams", maxStreams)
		return
	}
	streams.Go(func() error {
		defer func() { <-a.streams }()
		a.cfg.OpenStream(ctx, stream)
		return nil
	})
}
