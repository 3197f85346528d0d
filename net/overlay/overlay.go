// SPDX-License-Identifier: Apache-2.0

// Package overlay makes networks that span nodes, by VXLAN.
//
// On each node, a network has a network namespace of its own with a bridge, a VXLAN
// device and a port for each container. The forwarding entries of containers on other
// nodes are set by [Overlay.Set], never learned, and nothing is flooded. Containers
// can neither send with the addresses of others nor see the ARP requests of others.
// All of this outlives the process: a new one on the same directory finds it as it
// was, without any effect on traffic.
//
// The package does not decide which containers are on a network, and does not balance
// or encrypt.
//
// # Frames
//
// The VXLAN device is a port of the bridge and has an entry for each peer's MAC and
// address. It answers ARP and neighbour discovery itself, also for containers of this
// node. A container repeats a request every 200 ms, so it finds a new peer some 50 ms
// after the node has the entry. With the kernel's default it would have given up after
// three requests. If the node is a host on the network (see [Router]), the bridge has
// all neighbours as entries, too.
//
// The bridge sends only frames for the container's MAC to a port. So unknown,
// broadcast and multicast frames do not reach containers. A chain for each port checks
// what the container sends: VLAN tags, other protocols than IP and ARP, router
// advertisements and redirects are dropped. The chain exists before the port does, and
// frames of unknown ports are dropped.
//
// # Repair
//
// The wanted state of a namespace is a value, the observed state is another, and a
// pure function compares them. [Overlay.Check], [Overlay.Inspect] and the first Set of
// a process use this comparison. Peers have no record, since the kernel has them. So a
// new process removes no entry before Set has given the peers.
//
// # Cost
//
// Entries are sent by hundreds in a system call, and the kernel answers refusals only:
// 50,000 peers (100,000 entries) take 0.23 s. If one of them moves, Set takes 2 ms,
// since it compares only the part of the lists that differs. [Overlay.Attach] takes 4
// ms.
package overlay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"

	"skep/net/link"
)

// Config configures an Overlay.
type Config struct {
	// RunDir has the namespaces and records, in overlay/. They end with the machine,
	// so it should be on a tmpfs.
	RunDir string
	// Scope distinguishes the nodes of one machine: six hexadecimal digits.
	Scope  string
	Logger *slog.Logger
}

// Overlay is the node's part of all networks.
type Overlay struct {
	log   *slog.Logger
	disk  records
	table string
	// host is the namespace that has the UDP sockets of VXLAN.
	host *link.Conn
	// tunnel has them in its place while the swarm uses WireGuard.
	tunnel link.Tunnel

	// setLock holds a value while nobody adds or removes networks.
	setLock chan struct{}

	repaired atomic.Uint64

	mu        sync.Mutex
	segments  map[string]*segment            // guarded by mu; by the network's ID
	endpoints map[string]map[string]endpoint // guarded by mu; by the container's ID, then the network's
}

// Open opens the networks in the namespace of the calling thread, and restores those
// of an earlier process. Traffic is not interrupted.
func Open(ctx context.Context, c Config) (*Overlay, error) {
	if !regexp.MustCompile(`^[0-9a-f]{6}$`).MatchString(c.Scope) {
		return nil, fmt.Errorf("open overlays: scope %q: not six hexadecimal digits", c.Scope)
	}
	o := &Overlay{
		log: c.Logger, table: "skep-" + c.Scope,
		disk:     records{filepath.Join(c.RunDir, "overlay")},
		tunnel:   link.TunnelIn(c.RunDir),
		setLock:  make(chan struct{}, 1),
		segments: map[string]*segment{}, endpoints: map[string]map[string]endpoint{},
	}
	o.setLock <- struct{}{}
	var err error
	if o.host, err = link.Open(); err != nil {
		return nil, fmt.Errorf("open overlays: %w", err)
	}
	if err = o.recover(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open overlays: %w", err), o.Close())
	}
	return o, nil
}

// Close leaves the kernel as it is. No other call may be running.
func (o *Overlay) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	var errs []error
	for _, s := range o.segments {
		errs = append(errs, s.close())
	}
	o.host.Close()
	return errors.Join(errs...)
}

// Destroy removes every network. It is for a node that is removed from its machine,
// and the Overlay cannot be used afterwards. A node that leaves its swarm calls Set
// without networks instead.
func (o *Overlay) Destroy(ctx context.Context) error {
	if err := o.Set(ctx, nil); err != nil {
		return err
	}
	return o.disk.destroy()
}

// Namespace returns the path of a network's namespace.
func (o *Overlay) Namespace(network string) (path string, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s, ok := o.segments[network]
	if !ok || !link.Pinned(s.path) {
		return "", false
	}
	return s.path, true
}

// Repaired returns the number of differences that were repaired since Open.
func (o *Overlay) Repaired() uint64 { return o.repaired.Load() }

// lockSegment locks a network's segment. It returns nil if the network is not on this
// node.
func (o *Overlay) lockSegment(ctx context.Context, network string) (*segment, error) {
	o.mu.Lock()
	s := o.segments[network]
	o.mu.Unlock()
	if s == nil {
		return nil, nil
	}
	select {
	case <-s.lock:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.removed {
		s.unlock()
		return nil, nil
	}
	return s, nil
}
