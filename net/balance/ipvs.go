// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

// ipvsBalancer balances by IPVS.
type ipvsBalancer struct {
	config Config
	handle *ipvs.Handle
	// companion is nil if the kernel's nftables cannot hold it.
	companion *nftTable
	// current is what the kernel has of our services. It is valid if known is set.
	current []ipvsService
	known   bool
}

func openIPVSBalancer(c Config) (*ipvsBalancer, error) {
	handle, err := openIPVS()
	if err != nil {
		return nil, err
	}
	b := &ipvsBalancer{config: c, handle: handle}
	if err := b.prepare(); err != nil {
		handle.Close()
		return nil, err
	}
	return b, nil
}

// prepare sets what applies to the whole namespace, and opens the companion.
func (b *ipvsBalancer) prepare() error {
	err := errors.Join(setSysctls(b.config.Where), b.setTimeouts())
	if err == nil && companionError() == nil {
		b.companion, err = openTable(b.config)
	}
	return err
}

// timeouts returns how long IPVS remembers idle connections. Its default for TCP is
// 15 minutes, which is less than the two hours that Linux waits before it sends
// keep-alive probes. Five days are what connection tracking has. UDP has its default.
//
// TimeoutTCPFin is for FIN_WAIT, where only the backend has closed its direction; the
// client's FIN leads on to TIME_WAIT. If only the client has closed, the state is
// CLOSE_WAIT, whose minute cannot be set.
func timeouts() ipvs.Config {
	return ipvs.Config{TimeoutTCP: 5 * 24 * time.Hour, TimeoutTCPFin: link.HalfClosedTimeout, TimeoutUDP: 5 * time.Minute}
}

func (b *ipvsBalancer) setTimeouts() error {
	want := timeouts()
	if err := b.handle.SetConfig(&want); err != nil {
		return fmt.Errorf("set IPVS timeouts: %w", err)
	}
	return nil
}

// timeoutsDiffer reports whether another program has changed the timeouts.
func (b *ipvsBalancer) timeoutsDiffer() (bool, error) {
	have, err := b.handle.GetConfig()
	if err != nil {
		return false, fmt.Errorf("read IPVS timeouts: %w", err)
	}
	return *have != timeouts(), nil
}

// setSysctls sets the sysctls of the thread's namespace. They exist only if IPVS is
// loaded.
func setSysctls(where Where) error {
	// IPVS may get a packet of a TCP connection that it does not know (any more).
	// With sloppy_tcp it sends such a packet to a backend, which answers with a
	// reset. Without, this machine answers with a reset, which it can do only if the
	// service's address is its own.
	sloppy := "1"
	if where == Forwarded {
		sloppy = "0"
	}
	for _, s := range []struct{ name, value string }{
		{"conntrack", "1"},                 // connection tracking knows balanced connections: they can be masqueraded and cut
		{"conn_reuse_mode", "1"},           // a connection from a reused client port gets a new backend
		{"expire_nodest_conn", "1"},        // connections to a removed backend end at once
		{"expire_quiescent_template", "1"}, // so does the persistence of clients at a draining backend
		{"sloppy_tcp", sloppy},
	} {
		if err := link.Sysctl("net/ipv4/vs/"+s.name, s.value); err != nil {
			return err
		}
	}
	return nil
}

// read lists our services in the kernel.
func (b *ipvsBalancer) read() ([]ipvsService, error) {
	all, err := listIPVS(b.handle)
	if err != nil {
		return nil, err
	}
	tag := ipvsTag(b.config)
	return slices.DeleteFunc(all, func(s ipvsService) bool { return s.tag != tag }), nil
}

func (b *ipvsBalancer) existing() ([]key, error) {
	have, err := b.read()
	if err != nil {
		return nil, err
	}
	var keys []key
	if b.companion != nil {
		if keys, err = b.companion.existing(); err != nil {
			return nil, err
		}
	}
	for _, s := range have {
		if s.mark == 0 {
			keys = append(keys, s.key)
		}
	}
	return keys, nil
}

func (b *ipvsBalancer) set(ctx context.Context, services []service) error {
	if err := b.validate(services); err != nil {
		return err
	}
	if !b.known {
		have, err := b.read()
		if err != nil {
			return err
		}
		b.current = have
	}
	next := ipvsServices(services, marks(services), ipvsTag(b.config))
	additions, removals := planIPVS(b.current, next)
	shuffleDestinations(additions)
	b.known = false
	if err := runIPVS(b.handle, additions); err != nil {
		return err
	}
	// The companion is changed when IPVS has the new backends, so that it marks
	// no packet for a service that does not exist yet; and before the old backends
	// are removed, so that it drops packets to services that are about to have none.
	if b.companion != nil {
		if err := b.companion.apply(ctx, planCompanion(b.config, services)); err != nil {
			return err
		}
	}
	if err := runIPVS(b.handle, removals); err != nil {
		return err
	}
	b.current, b.known = next, true
	return nil
}

// validate returns an error that names the services that IPVS cannot serve.
func (b *ipvsBalancer) validate(services []service) error {
	var errs []error
	for _, s := range services {
		switch {
		case s.key.address.IsUnspecified():
			errs = append(errs, fmt.Errorf("service %s: IPVS cannot load balance a port on a wildcard address", s.key))
		case s.key.port == 0 && b.companion == nil:
			errs = append(errs, fmt.Errorf("service %s: IPVS needs nftables to load balance all ports, but this kernel does not support it: %w", s.key, companionError()))
		}
	}
	return errors.Join(errs...)
}

func (b *ipvsBalancer) check(ctx context.Context) (int, error) {
	if !b.known {
		return 0, nil
	}
	if err := setSysctls(b.config.Where); err != nil {
		return 0, err
	}
	repaired := 0
	differ, err := b.timeoutsDiffer()
	if err != nil {
		return 0, err
	}
	if differ {
		if err = b.setTimeouts(); err != nil {
			return 0, err
		}
		repaired++
	}
	repairs, err := b.repairs()
	if err != nil {
		return 0, err
	}
	if err = runIPVS(b.handle, repairs); err != nil {
		return 0, err
	}
	repaired += len(repairs)
	if b.companion == nil {
		return repaired, nil
	}
	n, err := b.companion.check(ctx)
	return repaired + n, err
}

// repairs returns the commands that restore what was last set.
func (b *ipvsBalancer) repairs() ([]ipvsCommand, error) {
	have, err := listIPVS(b.handle)
	if err != nil {
		return nil, err
	}
	ours := map[ipvsKey]bool{}
	for _, s := range b.current {
		ours[s.ipvsKey] = true
	}
	// Services of other programs stay, unless they have the key of one of ours.
	tag := ipvsTag(b.config)
	have = slices.DeleteFunc(have, func(s ipvsService) bool { return s.tag != tag && !ours[s.ipvsKey] })
	additions, removals := planIPVS(have, b.current)
	return append(additions, removals...), nil
}

func (b *ipvsBalancer) differences() (int, error) {
	if !b.known {
		return 1, nil // the last set failed half-way
	}
	repairs, err := b.repairs()
	if err != nil {
		return 0, err
	}
	n := len(repairs)
	differ, err := b.timeoutsDiffer()
	if err != nil {
		return 0, err
	}
	if differ {
		n++
	}
	if b.companion == nil {
		return n, nil
	}
	more, err := b.companion.differences()
	return n + more, err
}

func (b *ipvsBalancer) destroy() error {
	have, err := b.read()
	if err != nil {
		return err
	}
	_, removals := planIPVS(have, nil)
	if err := runIPVS(b.handle, removals); err != nil {
		return err
	}
	b.known, b.current = false, nil
	if b.companion == nil {
		return nil
	}
	return b.companion.destroy()
}

func (b *ipvsBalancer) close() error {
	b.handle.Close()
	if b.companion == nil {
		return nil
	}
	return b.companion.close()
}

// tryIPVS adds a service with the scheduler that ours have. It returns why this
// kernel cannot balance by IPVS, nil if it can.
func tryIPVS() error {
	handle, err := openIPVS()
	if err != nil {
		return err
	}
	defer handle.Close()
	some := ipvsService{ipvsKey: ipvsKey{key: key{netip.IPv4Unspecified().Next(), unix.IPPROTO_TCP, 1}}}
	return runIPVS(handle, []ipvsCommand{{verb: addService, service: some}})
}
