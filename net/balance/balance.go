// SPDX-License-Identifier: Apache-2.0

// Package balance load balances the connections to a service's address across its backends.
//
// A [Balancer] works in one network namespace. [Balancer.Set] takes all services and configures the kernel, which does
// the balancing: connections keep working while this process is not running. A connection keeps its backend until that
// backend is removed. Its source address does not change.
//
// The kernel balances either by IPVS or by the address translation of nftables
// ([Mode]). The results are the same, except:
//
//   - IPVS needs an nftables table, its companion, for three things. If the kernel
//     cannot hold that table, [Balancer.Set] refuses services for all ports; a
//     service without live backends refuses connections instead of dropping them;
//     and a backend that connects to its own service gets no answer.
//   - A service for all ports and protocols includes protocols without ports, such
//     as ICMP, with nftables only.
//   - IPVS takes the backends in turn, nftables chooses at random.
//   - IPVS forgets an idle TCP connection after five days. With nftables the timeout
//     of connection tracking applies (by default five days).
//   - A half-closed TCP connection may be silent for [link.HalfClosedTimeout]. But IPVS
//     forgets it after a minute if it is the client that has closed.
//
// The files ipvs*.go and companion.go are about IPVS, nft*.go about nftables.
package balance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"

	"github.com/moby/moby/api/types/network"

	"skep/net/link"
)

// Mode names the part of the kernel that balances.
type Mode string

// The modes. Auto and the empty mode choose IPVS if the kernel has it, else NFT.
const (
	Auto Mode = "auto"
	IPVS Mode = "ipvs"
	NFT  Mode = "nft"
)

// Where selects the connections that are balanced.
type Where int

const (
	// Output selects connections of processes in the namespace.
	Output Where = iota
	// Forwarded selects connections that arrive through a device.
	Forwarded
)

// Config configures a balancer.
type Config struct {
	// Namespace is the path of the network namespace. If it is empty, the balancer
	// works in the namespace of the thread that calls [Open].
	Namespace string
	// Table is the name of our nftables table, of the family inet. With IPVS it
	// also determines the tag by which our services are recognised.
	Table string
	Where Where
	// Device is the name of the device through which Forwarded connections arrive.
	// If it is empty, they may arrive through any. IPVS ignores it.
	Device string
	Mode   Mode
	Logger *slog.Logger
}

// Service is an address and port whose connections are spread over backends.
type Service struct {
	// Address is the address that clients connect to. With Forwarded and IPVS it
	// must be an address of the namespace. The unspecified address of a family
	// stands for all addresses of the namespace, with Forwarded and NFT only.
	Address netip.Addr
	// Protocol is TCP, UDP or SCTP. If it is empty, the service has all protocols.
	Protocol network.IPProtocol
	// Port is 0 for all ports that no other service of the address has.
	Port uint16
	// Backends have addresses of the same family as Address. If none is live, new
	// connections are dropped, not refused: the client tries again and reaches the
	// next backend that comes.
	Backends []Backend
}

// Backend accepts connections to a service.
type Backend struct {
	Address netip.Addr
	// Port is 0 if it is the port that the client connects to. For a service for
	// all ports it must be 0.
	Port uint16
	// Draining is set for a backend that keeps its connections and gets no new ones.
	Draining bool
}

// Balancer balances in one namespace. It may be used by several goroutines.
type Balancer struct {
	config Config
	mode   Mode
	// namespace keeps the namespace alive, and is used to enter it.
	namespace *os.File
	// lock has room for one element and protects the fields below. Unlike a mutex
	// it can be waited for with a context.
	lock chan struct{}
	// ready is set if the last Set succeeded.
	ready bool
	// current has the services that were last set. Before the first Set it has
	// those that an earlier process left in the kernel, without their backends.
	current map[key]service
	kernel  kernel
}

// kernel configures the part of the kernel that balances. Its methods are called on
// a thread that is in the namespace, except close.
type kernel interface {
	// existing lists our services in the kernel.
	existing() ([]key, error)
	// set replaces our services in the kernel by these.
	set(ctx context.Context, services []service) error
	// differences returns how many things in the kernel differ from what was last set.
	differences() (int, error)
	// check repairs the differences and returns their number.
	check(ctx context.Context) (int, error)
	// destroy removes everything of ours from the kernel.
	destroy() error
	close() error
}

// Open opens the balancer of a namespace. Services that an earlier balancer with the
// same table has set stay in the kernel until Set is called. The caller must call
// Close, which releases the namespace.
func Open(ctx context.Context, c Config) (*Balancer, error) {
	if c.Table == "" {
		return nil, errors.New("open balancer: the table has no name")
	}
	mode := c.Mode
	if mode == Auto || mode == "" {
		var err error
		if mode, _, err = Probe(ctx); err != nil {
			return nil, fmt.Errorf("open balancer: %w", err)
		}
	}
	path := c.Namespace
	if path == "" {
		path = "/proc/thread-self/ns/net"
	}
	ns, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open balancer: %w", err)
	}
	b := &Balancer{config: c, mode: mode, namespace: ns, lock: make(chan struct{}, 1), current: map[key]service{}}
	if err := b.within(b.start); err != nil {
		return nil, errors.Join(fmt.Errorf("open balancer: %w", err), ns.Close())
	}
	return b, nil
}

func (b *Balancer) start() error {
	k, err := b.openKernel()
	if err != nil {
		return err
	}
	existing, err := k.existing()
	if err != nil {
		return errors.Join(err, k.close())
	}
	for _, key := range existing {
		b.current[key] = service{key: key}
	}
	b.kernel = k
	return nil
}

func (b *Balancer) openKernel() (kernel, error) {
	switch b.mode {
	case NFT:
		return openTable(b.config)
	case IPVS:
		return openIPVSBalancer(b.config)
	default:
		return nil, fmt.Errorf("unknown load balancing mode %q", b.mode)
	}
}

// Mode returns the mode in use: IPVS or NFT.
func (b *Balancer) Mode() Mode { return b.mode }

// Close releases the namespace. The kernel goes on balancing.
func (b *Balancer) Close() error {
	return errors.Join(b.kernel.close(), b.namespace.Close())
}

// Destroy removes everything of ours from the namespace. Existing connections go on
// with NFT and end with IPVS.
func (b *Balancer) Destroy(ctx context.Context) error {
	return b.locked(ctx, "destroy balancer", func() error {
		if err := b.kernel.destroy(); err != nil {
			return err
		}
		clear(b.current)
		b.ready = false
		return nil
	})
}

// locked runs f in the namespace while it holds the lock. The name of the operation
// begins the error.
func (b *Balancer) locked(ctx context.Context, operation string, f func() error) error {
	select {
	case b.lock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", operation, context.Cause(ctx))
	}
	defer func() { <-b.lock }()
	if err := b.within(f); err != nil {
		return fmt.Errorf("%s: %w", operation, err)
	}
	return nil
}

func (b *Balancer) within(f func() error) error {
	return link.Within(fmt.Sprintf("/proc/self/fd/%d", b.namespace.Fd()), f)
}
