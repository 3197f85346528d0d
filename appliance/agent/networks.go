package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/wire"
	"skep/store/durable"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// networksDomain separates the networks file's seal from those of other files.
	networksDomain = "agent/networks"
	// networksSaveInterval is the shortest time between two writes of that file. A node that
	// starts with an old view gets the current one from the managers.
	networksSaveInterval = 5 * time.Second
)

// networks is the state of the tasks' networks, which outlives sessions.
type networks struct {
	fileMu         sync.Mutex    // guards the networks file; locked before mu
	viewChanged    chan struct{} // size 1: view has changed
	appliedChanged chan struct{} // size 1: applied has changed
	tunneled       atomic.Bool   // the present session has said that the swarm uses WireGuard

	mu   sync.Mutex // guards all below
	port uint16
	// drained are the tasks of this session's last [wire.Drained].
	drained []string
	// view is the current view, stored the one in the file.
	view, stored *wire.NetworkView
	// applied is the data plane's last acknowledgement in this session, nil if it was
	// sent.
	applied *wire.NetworksApplied
}

// newView returns the view that a new session changes. Acknowledgements of the last
// session are dropped.
func (a *Agent) newView() *wire.View {
	n := &a.networks
	n.mu.Lock()
	defer n.mu.Unlock()
	n.applied = nil
	n.tunneled.Store(false)
	n.drained = nil
	return wire.NewView(n.view)
}

// receiveNetworks applies a part of a network update.
func (s *session) receiveNetworks(ctx context.Context, part *wire.Networks) error {
	v, err := s.view.Apply(part)
	if err := s.view.Refused(); err != nil {
		s.agent.cfg.Logger.ErrorContext(ctx, "ignored a part of the network update", "err", err)
	}
	if v != nil {
		s.agent.setNetworks(v)
	}
	return err
}

// setNetworks passes a new view to the data plane.
func (a *Agent) setNetworks(v *wire.NetworkView) {
	n := &a.networks
	n.mu.Lock()
	v.Port = n.port
	v.Drained = n.drained
	n.view = v
	n.mu.Unlock()
	pace.Signal(n.viewChanged)
	if is := v.Hosts[a.cfg.NodeID].Tunneled(); n.tunneled.Swap(is) != is {
		a.Refresh()
	}
	if a.cfg.DataPlane == nil {
		a.NetworksApplied(wire.NetworksApplied{Networks: v.Version})
		return
	}
	a.cfg.DataPlane.Set(v)
}

// setDrained passes the tasks that may stop to the data plane, with the current view.
func (a *Agent) setDrained(tasks []string) {
	n := &a.networks
	n.mu.Lock()
	n.drained = tasks
	v := n.view
	n.mu.Unlock()
	if v != nil {
		a.setNetworks(new(*v)) // the data plane may be reading v
	}
}

// setPort sets the data path port. The manager sends it before the networks, and it never
// changes in a swarm. 0 means unknown.
func (a *Agent) setPort(port uint32) {
	n := &a.networks
	n.mu.Lock()
	defer n.mu.Unlock()
	if port != 0 {
		n.port = uint16(port)
	}
}

// NetworksApplied sends the manager the versions of the network view and IPsec keys that
// this node has applied. It does not block.
func (a *Agent) NetworksApplied(p wire.NetworksApplied) {
	n := &a.networks
	n.mu.Lock()
	defer n.mu.Unlock()
	n.applied = &p
	pace.Signal(n.appliedChanged)
}

// takeApplied returns the acknowledgement to send, nil if it was sent.
func (a *Agent) takeApplied() *wire.NetworksApplied {
	n := &a.networks
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.applied
	n.applied = nil
	return p
}

// networksContent is the content of the networks file.
type networksContent struct {
	Port  uint16
	Parts []*wire.Networks
}

// restoreNetworks passes the networks of the file to the data plane: tasks that still run
// use them.
func (a *Agent) restoreNetworks(ctx context.Context) {
	v, err := a.loadNetworks(ctx)
	if err != nil {
		a.cfg.Logger.ErrorContext(ctx, "could not read the stored networks; waiting for the managers to send them again", "err", err, "kept", moveAside(a.cfg.NetworksFile))
	}
	if v == nil {
		return
	}
	a.networks.mu.Lock()
	a.networks.view, a.networks.stored, a.networks.port = v, v, v.Port
	a.networks.mu.Unlock()
	if a.cfg.DataPlane != nil {
		a.cfg.DataPlane.Set(v)
	}
}

func (a *Agent) loadNetworks(ctx context.Context) (v *wire.NetworkView, err error) {
	a.networks.fileMu.Lock() // Reseal ends later, and until then the file's key is kept
	defer a.networks.fileMu.Unlock()
	if a.cfg.NetworksFile == "" {
		return nil, nil
	}
	var c networksContent
	if found, err := a.readFile("networks file", a.cfg.NetworksFile, networksDomain, &c); !found {
		return nil, err
	}
	view := wire.NewView(nil)
	for _, part := range c.Parts {
		if v, err = view.Apply(part); err != nil {
			return nil, fmt.Errorf("decode networks file: %w", err)
		}
	}
	if v != nil {
		v.Port, v.Stored = c.Port, true
		a.loadNewFacts(ctx, v)
	}
	return v, nil
}

// saveNetworksWhenChanged writes the file after changes, and when ctx ends.
func (a *Agent) saveNetworksWhenChanged(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), a.saveNetworks())
		case <-a.networks.viewChanged:
		}
		if err := a.saveNetworks(); err != nil {
			// Tasks keep running when the disk is full.
			a.cfg.Logger.WarnContext(ctx, "could not store networks", "err", err)
			pace.Signal(a.networks.viewChanged)
		}
		_ = pace.Pause(ctx, networksSaveInterval) // the loop checks ctx
	}
}

func (a *Agent) saveNetworks() error {
	n := &a.networks
	n.fileMu.Lock()
	defer n.fileMu.Unlock()
	n.mu.Lock()
	v, stored := n.view, n.stored
	n.mu.Unlock()
	if v == stored || a.cfg.NetworksFile == "" {
		return nil
	}
	parts, err := v.Parts()
	if err != nil {
		return fmt.Errorf("encode networks file: %w", err)
	}
	plain, err := object.Encode(networksContent{Port: v.Port, Parts: parts})
	if err != nil {
		return fmt.Errorf("encode networks file: %w", err)
	}
	if err := durable.ReplaceFile(a.cfg.NetworksFile, a.cfg.Sealer.Seal(networksDomain, plain), 0o600); err != nil {
		return fmt.Errorf("write networks file: %w", err)
	}
	if err := a.saveNewFacts(v); err != nil {
		return fmt.Errorf("write second networks file: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stored = v
	return nil
}
