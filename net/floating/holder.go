// SPDX-License-Identifier: Apache-2.0

// Package floating implements floating IPs on a node: addresses that move to another node when their holder fails. It
// adds them to the machine's network interfaces, and announces them by ARP and neighbour advertisements. The leader,
// not this package, chooses the node that holds an address.
//
// An address has a lifetime of ten seconds, which is renewed. So it outlasts a restart of the process, and
// the kernel removes it from a node that hangs.
//
// A node acquires an address immediately only when the leader assigns it. If the assignment may be outdated, the node
// sends a probe first, and does not take the address if another machine responds. When another machine claims the
// address, a node that has a session with the leader defends it, and a node without one releases it. A node that
// releases an address sends a probe. The new holder responds with an announcement, which redirects the clients of the
// former holder.
package floating

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"sync"

	"skep/store/pace"
)

// Config configures a Holder. All fields are required.
type Config struct {
	// Cards returns the machine's cards, without the devices that the node has made.
	Cards func() (Cards, error)
	// InSwarm and HasSession report whether the node is in a swarm, and connected to its leader.
	InSwarm, HasSession func() bool
	Logger              *slog.Logger
}

// Holder holds the floating addresses of one node.
type Holder struct {
	cfg  Config
	wake chan struct{} // size 1

	mu sync.Mutex // guards all below
	// epochs has the assigned addresses. It is nil before the first call of Set.
	epochs map[netip.Addr]uint64
	// fresh has the assignments that are known to come from a leader, until Run has seen them.
	fresh    map[netip.Addr]bool
	troubles map[netip.Addr]string
}

// New returns a Holder without addresses.
func New(cfg Config) *Holder {
	return &Holder{cfg: cfg, wake: make(chan struct{}, 1), fresh: map[netip.Addr]bool{}, troubles: map[netip.Addr]string{}}
}

// Set sets the addresses that are assigned to this node, with the epochs of their assignments. Those of the
// first call count as outdated, because they may come from the node's disk. Set does not block.
func (h *Holder) Set(epochs map[netip.Addr]uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.epochs != nil && maps.Equal(h.epochs, epochs) {
		return
	}
	for a, epoch := range epochs {
		if h.epochs != nil && h.epochs[a] != epoch {
			h.fresh[a] = true
		}
	}
	h.epochs = map[netip.Addr]uint64{}
	maps.Copy(h.epochs, epochs)
	pace.Signal(h.wake)
}

// Assigned reports whether any address is assigned to this node.
func (h *Holder) Assigned() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.epochs) > 0
}

// Troubles returns, by address, why the node cannot hold it or does not have it alone.
func (h *Holder) Troubles() map[netip.Addr]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.troubles)
}

// setTrouble reports whether the trouble is new.
func (h *Holder) setTrouble(a netip.Addr, trouble string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	was := h.troubles[a]
	if h.troubles[a] = trouble; trouble == "" {
		delete(h.troubles, a)
	}
	return trouble != was && trouble != ""
}

// Run holds the addresses until ctx ends. They stay on the cards for the rest of their lifetime. Until the
// first call of Set, it renews those that an earlier process has left.
func (h *Holder) Run(ctx context.Context) error {
	workers := map[netip.Addr]*worker{}
	defer func() {
		for _, w := range workers {
			w.running.Wait()
		}
	}()
	if h.cfg.InSwarm() {
		cards, _ := h.cfg.Cards() // after an error, the addresses are taken anew
		for _, a := range cards.Floating() {
			workers[a] = h.start(ctx, a)
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.wake:
			h.follow(ctx, workers)
		}
	}
}

// errUnassigned ends the worker of an address that the node is to let go.
var errUnassigned = errors.New("the address is no longer assigned to this node")

func (h *Holder) follow(ctx context.Context, workers map[netip.Addr]*worker) {
	h.mu.Lock()
	epochs, fresh := h.epochs, h.fresh
	h.fresh = map[netip.Addr]bool{}
	h.mu.Unlock()
	for a := range epochs {
		if workers[a] == nil {
			workers[a] = h.start(ctx, a)
		}
		if fresh[a] {
			pace.Signal(workers[a].assigned)
		}
	}
	for a, w := range workers {
		if _, ok := epochs[a]; !ok {
			w.stop(errUnassigned)
			w.running.Wait()
			delete(workers, a)
		}
	}
}

// Destroy removes all floating addresses from the cards. Run must not be running.
func (h *Holder) Destroy() error {
	cards, err := h.cfg.Cards()
	for _, c := range cards {
		for _, a := range c.Floating {
			c.remove(a)
		}
	}
	return err
}
