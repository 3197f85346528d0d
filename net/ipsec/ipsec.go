// SPDX-License-Identifier: Apache-2.0

// Package ipsec encrypts the traffic between nodes on one UDP port: the VXLAN port of
// the swarm's encrypted networks.
//
// It configures IPsec by the kernel's xfrm interface: ESP in transport mode (RFC 4303)
// between this node's address and each peer's, AES-128-GCM with an integrity check
// value of 128 bits (RFC 4106), extended sequence numbers and a replay window.
// [ESP.Set] makes the kernel follow a [State].
//
// It fails closed. From the first Set on, policies drop all packets to the port that
// are not encrypted, whoever sent them. [Probe] finds kernels that cannot do this, and
// Set fails there.
//
// The package does not make keys and does not know networks. It changes only its own
// policies and states, which have a request ID or a priority made from the scope.
package ipsec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strconv"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Config configures an ESP.
type Config struct {
	// Scope distinguishes the nodes of one machine: six hexadecimal digits.
	Scope string
	// File keeps the boot (see [ESP.Boot]). It should be in a directory that ends with
	// the machine. If it is empty, the boot ends with the process.
	File string
	// Lost is called when a new boot has begun. It must not block or call the ESP. It
	// may be nil.
	Lost   func()
	Logger *slog.Logger
}

// State is the wanted configuration. The zero value encrypts nothing.
type State struct {
	// Port is the UDP port whose traffic is encrypted; 0 means none.
	Port uint16
	// Local is this node's address.
	Local netip.Addr
	Peers []Peer
}

// Peer is another node, at an address of the same family as the local one.
type Peer struct {
	Address netip.Addr
	// In are the keys for packets from the peer.
	In []Key
	// Out is the key for packets to the peer. If it is nil, none are sent.
	Out *Key
}

// Key is a secret key for one direction.
type Key struct {
	// SPI identifies the key to the receiver. It is at least 256 (RFC 4303, 2.1).
	SPI uint32
	// Material is 16 bytes of key and 4 of salt.
	Material []byte
}

// LogValue keeps keys out of logs.
func (Key) LogValue() slog.Value { return slog.StringValue("[sealed]") }

// Format keeps keys out of formatted texts.
func (Key) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("[sealed]")) }

// ESP is the encryption of one node, in the network namespace of the thread that
// opened it.
type ESP struct {
	cfg   Config
	reqid int

	mu   sync.Mutex
	h    *netlink.Handle // guarded by mu, as all below
	want plan
	// isSet says that want is from a State. Until then the kernel has what an earlier process has configured.
	isSet bool
	boot  string
	// local is the node's address in the last State that had one.
	local netip.Addr
	// outbound has the last key for sending to each peer that the kernel has had since the boot began.
	// The value is false if the kernel has lost the key. A lost key is not used again.
	outbound map[stateKey]bool
}

// Open connects to the kernel. It fails if the kernel does not support IPsec.
func Open(c Config) (*ESP, error) {
	scope, err := strconv.ParseUint(c.Scope, 16, 24)
	if err != nil || len(c.Scope) != 6 {
		return nil, fmt.Errorf("open encryption: scope %q: not six hexadecimal digits", c.Scope)
	}
	h, err := netlink.NewHandle(unix.NETLINK_XFRM)
	if err != nil {
		return nil, fmt.Errorf("open encryption: the kernel does not support IPsec (xfrm): %w", err)
	}
	e := &ESP{cfg: c, reqid: reqidBase | int(scope), h: h, outbound: map[stateKey]bool{}}
	if err := e.openBoot(); err != nil {
		h.Close()
		return nil, fmt.Errorf("open encryption: %w", err)
	}
	return e, nil
}

// reqidBase keeps our request IDs apart from the small numbers that other programs
// use.
const reqidBase = 0x5e << 24

// Close leaves the kernel as it is.
func (e *ESP) Close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.h.Close()
}

// Set makes the kernel follow s. It does not touch what is right already, so that
// sequence numbers continue. It blocks first and unblocks last, and adds keys for
// receiving before those for sending are used. The last key for sending to a former
// peer stays in the kernel, unused: see [plan.withIdle].
func (e *ESP) Set(ctx context.Context, s State) error {
	p, err := s.plan(e.reqid)
	if err != nil {
		return fmt.Errorf("encrypt: %w", err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.want = p
	e.isSet = true
	e.local = cmp.Or(s.Local.Unmap(), e.local)
	_, err = e.converge(ctx)
	if err != nil {
		return fmt.Errorf("encrypt: %w", err)
	}
	return nil
}

// Guards reports whether the kernel encrypts or blocks the port's packets, by a State of this process or an
// earlier one. If the kernel cannot be asked, the answer is no.
func (e *ESP) Guards() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	have, err := e.read()
	return err == nil && len(have.policies) > 0
}

// Check compares the kernel with the last State and repairs it. It returns the number
// of policies and states that differed.
func (e *ESP) Check(ctx context.Context) (repaired int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isSet {
		return 0, nil // the empty plan would remove the encryption of networks that are in use
	}
	if repaired, err = e.converge(ctx); err != nil {
		return repaired, fmt.Errorf("check encryption: %w", err)
	}
	return repaired, nil
}

// Destroy removes all policies and states of this node.
func (e *ESP) Destroy(ctx context.Context) error {
	e.mu.Lock()
	e.local = netip.Addr{} // so no idle key is recognized and kept
	e.mu.Unlock()
	return e.Set(ctx, State{})
}

// converge changes the kernel's policies and states to the wanted ones.
func (e *ESP) converge(ctx context.Context) (changes int, err error) {
	have, err := e.read()
	if err != nil {
		return 0, err
	}
	want, lost := e.withoutLost(have)
	errs := []error{e.handleLost(lost)}
	for _, step := range diff(have, want.withIdle(have, e.local)) {
		if ctx.Err() != nil {
			return changes, context.Cause(ctx)
		}
		changes++
		if err := step.do(e.h); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", step, err))
		}
	}
	e.rememberSent(want)
	return changes, errors.Join(errs...)
}
