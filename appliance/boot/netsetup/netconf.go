// Package netsetup configures the network interfaces of the OS image: addresses, routes, bonds, VLANs
// and resolv.conf, from the node file, DHCP and router advertisements.
//
// It is level-triggered. Every change (new settings, a new interface, a carrier, a lease) triggers one pass that
// reconciles the kernel's state with the desired state. A pass removes only what an earlier pass added, so the
// devices and routes of containers are not touched.
//
// IPv6 addresses and routes from router advertisements are left to the kernel.
package netsetup

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"skep/admin/config"
	"skep/store/pace"
)

// Config connects a [Network] to the machine.
type Config struct {
	// Cards returns the network cards. The default is [PhysicalCards].
	Cards func() []Card
	// ResolvConf is the path of resolv.conf(5).
	ResolvConf string
	Log        func(format string, args ...any)
	// Problem is called when the problem of an interface changes; an empty text ends it.
	// It must not call [Network.Set].
	Problem func(part, text string)
}

// Network is the machine's network. Its methods are safe for concurrent use.
type Network struct {
	cfg  Config
	wake chan struct{} // asks Run for a pass

	mu       sync.Mutex
	wanted   config.Network
	hostname string             // sent to DHCP servers
	devices  map[string]*device // by name
	problems map[string]string  // of the last pass, by part
	resolv   []byte             // as it was written
	ready    bool
	passed   chan struct{} // closed and replaced by each pass

	// telling orders the calls of cfg.Problem, which are made without mu.
	telling sync.Mutex
	told    map[string]string
}

// New returns a network in which every card uses DHCP, until [Network.Set] is called.
func New(cfg Config) *Network {
	if cfg.Cards == nil {
		cfg.Cards = PhysicalCards
	}
	return &Network{cfg: cfg, wake: make(chan struct{}, 1), devices: map[string]*device{}, passed: make(chan struct{})}
}

// Run follows carriers and keeps leases until ctx ends. It leaves the kernel's settings
// in place.
func (n *Network) Run(ctx context.Context) error {
	events, err := subscribe()
	if err != nil {
		return err
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer func() { _ = events.Close() }()
	tasks.Go(func() { n.watch(ctx, events) })
	for {
		n.mu.Lock()
		next := n.pass(time.Now())
		n.startClients(ctx, &tasks)
		n.mu.Unlock()
		n.tell()
		select {
		case <-ctx.Done():
			return nil
		case <-n.wake:
		case <-time.After(next):
		}
	}
}

// Set replaces the settings, also before Run. When it returns, what only the old settings
// had is gone, the static ones are in the kernel, and their problems are reported. An
// interface that still uses DHCP keeps its lease.
func (n *Network) Set(network config.Network, hostname string) {
	n.mu.Lock()
	n.wanted, n.hostname = network, hostname
	n.pass(time.Now())
	n.mu.Unlock()
	n.tell()
	n.Rescan()
}

// Rescan makes Run look for cards that are new or gone.
func (n *Network) Rescan() { pace.Signal(n.wake) }

// Await waits until an interface has an address and none waits for a lease. It does not
// wait for a card that is missing, nor for one without a carrier that the settings do not name.
func (n *Network) Await(ctx context.Context) error {
	for {
		n.mu.Lock()
		ready, passed := n.ready, n.passed
		n.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-passed:
		}
	}
}

// AwaitHostname waits until a DHCP server has sent a host name.
func (n *Network) AwaitHostname(ctx context.Context) error {
	for {
		n.mu.Lock()
		passed := n.passed
		n.mu.Unlock()
		if n.Hostname() != "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-passed:
		}
	}
}

// tell reports the problems that have changed.
func (n *Network) tell() {
	n.telling.Lock()
	defer n.telling.Unlock()
	n.mu.Lock()
	now := n.problems
	n.mu.Unlock()
	for part := range n.told {
		if now[part] == "" {
			n.cfg.Problem(part, "")
		}
	}
	for _, part := range slices.Sorted(maps.Keys(now)) {
		if now[part] != n.told[part] {
			n.cfg.Log("network: %s: %s", part, now[part])
			n.cfg.Problem(part, now[part])
		}
	}
	n.told = now
}
