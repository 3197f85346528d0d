// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"time"

	"skep/net/endpoint"
	"skep/net/nft"
	"skep/net/publish"
	"skep/store/pace"
)

// tables are the node's tables for IPv4 and IPv6. One without chains does not exist.
type tables [2]nft.Table

// filter is the node's tables in the kernel.
type filter struct {
	conn    *nft.Conn
	current tables
	// checked is the generation of the ruleset at which the tables were last found
	// unchanged.
	checked uint32
}

func (a *Attach) lockFilter(ctx context.Context) (*filter, error) {
	select {
	case f := <-a.filter:
		return f, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// replace makes a table of the kernel equal to t, whatever it was before.
func (f *filter) replace(t nft.Table) error {
	if len(t.Chains) == 0 {
		return f.conn.Delete(t.Family, t.Name)
	}
	return f.conn.Replace(t)
}

// publish makes the tables follow the current networks and ports. Callers that wait for
// the tables share a transaction: the last one finds nothing to do.
func (a *Attach) publish(ctx context.Context) error {
	f, err := a.lockFilter(ctx)
	if err != nil {
		return err
	}
	defer func() { a.filter <- f }()
	for i, next := range a.plan() {
		if now := f.current[i]; len(now.Maps) != len(next.Maps) { // Apply adds and removes neither tables nor maps
			if err = f.replace(next); err != nil {
				return err
			}
		} else if err = f.conn.Apply(now, next); err != nil {
			// The difference does not apply if another program has changed the table.
			if replaceErr := f.replace(next); replaceErr != nil {
				return errors.Join(err, replaceErr)
			}
			a.log.WarnContext(ctx, "replaced packet filter table", "err", err)
		}
		f.current[i] = next
	}
	return nil
}

// plan returns the tables for the current networks and ports.
func (a *Attach) plan() tables {
	all := a.local
	all.Confined = a.confinement.wanted()
	if a.bridge.hasIPv6.Load() {
		all.Subnet6 = a.bridge.subnet6
	}
	for _, n := range a.allNetworks() {
		if n.bridge == "" || n.Name == onBridge {
			continue
		}
		for _, subnet := range n.Subnets() {
			s, f := n.Settings, n.Settings.For(subnet.Addr())
			all.Others = append(all.Others, publish.Subnet{
				Bridge: n.bridge, Prefix: subnet, Internal: n.Internal, NoICC: s.NoICC, NoMasquerade: s.NoMasquerade, Source: f.Source,
				Unprotected: f.GatewayMode == Unprotected, Routed: f.GatewayMode == Routed, Trusted: s.Trusted,
			})
		}
	}
	endpoints := a.Published()
	return tables{a.withGuard(publish.Plan(all, endpoints)), a.withGuard(publish.Plan6(all, endpoints))}
}

// Published returns the containers' addresses that have published ports.
func (a *Attach) Published() []publish.Endpoint {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []publish.Endpoint
	for _, r := range a.records {
		add := func(d endpoint.Device, ports []endpoint.Port) {
			for _, p := range d.Addresses {
				out = append(out, publish.Endpoint{ID: r.Made.ID, Address: p.Addr(), Ports: ports})
			}
		}
		if len(r.Made.Ports) > 0 {
			add(r.publisher(), r.Made.Ports)
		}
		if len(r.Made.Ports6) > 0 {
			add(r.publisher6(), r.Made.Ports6)
		}
	}
	return out
}

func (a *Attach) repairFilter(ctx context.Context) error {
	f, err := a.lockFilter(ctx)
	if err != nil {
		return err
	}
	defer func() { a.filter <- f }()
	generation, err := f.conn.Generation()
	if err != nil || generation == f.checked {
		return err
	}
	for i, want := range a.plan() {
		have, exists, err := f.conn.Read(want.Family, want.Name)
		if err != nil {
			return err
		}
		differs := exists != (len(want.Chains) > 0) || exists && have.String() != want.String()
		if differs {
			a.log.WarnContext(ctx, "replaced packet filter table", "missing", !exists)
			if err = f.replace(want); err != nil {
				return err
			}
		}
		f.current[i] = want
	}
	f.checked = generation // a repair has changed it: the next call reads the tables again
	return nil
}

// WatchFlushes restores the node's tables as soon as another program deletes them, as a firewall does
// with "nft flush ruleset", and then calls flushed. It returns when ctx ends.
func (a *Attach) WatchFlushes(ctx context.Context, flushed func()) error {
	err := nft.WatchDeletion(ctx, a.local.Table, func() {
		if err := errors.Join(a.repairFilter(ctx), a.repairGuest(ctx)); err != nil {
			a.log.WarnContext(ctx, "did not repair the networks", "err", err)
		}
		flushed()
		_ = pace.Pause(ctx, time.Second) // a repair deletes the table too, and so leads here again
	})
	if ctx.Err() == nil { // the periodic repair remains, so the node goes on
		a.log.WarnContext(ctx, "stopped watching the packet filter", "err", err)
	}
	return nil
}
