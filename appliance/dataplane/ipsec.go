package dataplane

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"skep/appliance/wire"
	"skep/net/ipsec"
)

// SetIPsecKeys sets the keys of encrypted networks. It does not wait for the kernel.
func (reg *registry) SetIPsecKeys(t *wire.IPsecKeys) {
	reg.mu.Lock()
	reg.ipsec = t
	reg.mu.Unlock()
	reg.Refresh()
}

// Boot returns another value whenever the kernel has lost the keys of encrypted
// networks; empty if it cannot encrypt.
func (p *Plane) Boot() string {
	if p.cfg.Kernel().ESP == nil {
		return ""
	}
	return p.cfg.Kernel().ESP.Boot()
}

// setIPsec makes the kernel encrypt the traffic of encrypted networks, before any of
// them is set up, and notes the result in in.
//
// While there are no keys, as after a restart, encrypted networks that exist stay if the
// kernel still blocks or encrypts their traffic. It does not if they were in the tunnel.
func (ap *applier) setIPsec(ctx context.Context, in *input, last *desired) error {
	in.existing = map[string]bool{}
	if ap.cfg.Kernel().ESP == nil {
		in.self.noESP = ap.cfg.Kernel().NoESP.Error()
		return nil
	}
	if in.view == nil {
		return nil
	}
	wanted := last.hasEncrypted()
	for id, m := range in.view.Networks {
		if !m.Encrypted {
			continue
		}
		wanted = true
		_, in.existing[id] = ap.cfg.Overlay.Namespace(id)
	}
	own := in.view.Hosts[in.self.node].Address
	if !wanted || in.ipsec == nil || !own.IsValid() {
		ap.dropUnguarded(in)
		return nil
	}
	ap.encrypting = true
	s := ipsec.State{Port: dataPort(in.view) + 1, Local: own}
	s.Peers = in.ipsecPeers(own.Unmap())
	if err := ap.cfg.Kernel().ESP.Set(ctx, s); err != nil {
		ap.dropUnguarded(in)
		return fmt.Errorf("encrypted networks: %w", err)
	}
	in.protected = true
	return nil
}

// dropUnguarded gives up the existing encrypted networks if their frames would leave in the clear.
func (ap *applier) dropUnguarded(in *input) {
	if len(in.existing) > 0 && !ap.cfg.Kernel().ESP.Guards() {
		clear(in.existing)
	}
}

// ipsecPeers returns the nodes that this one can encrypt traffic to. Others are left
// out, since net/ipsec refuses the whole configuration for one of them. A machine that
// joined the swarm again has the address of its former node, which is down and may
// still be listed; the node that is not down has the address then.
func (in *input) ipsecPeers(own netip.Addr) (all []ipsec.Peer) {
	at := map[netip.Addr]int{}
	for _, pair := range in.ipsec.Pairs {
		addr := pair.Address.Unmap()
		if !addr.IsValid() || addr == own || addr.Is4() != own.Is4() {
			continue
		}
		i, another := at[addr]
		if !another {
			at[addr] = len(all)
			all = append(all, ipsecPeer(pair))
		} else if !in.view.Hosts[pair.Node].Down {
			all[i] = ipsecPeer(pair)
		}
	}
	return all
}

func ipsecPeer(p wire.IPsecPair) ipsec.Peer {
	out := ipsec.Peer{Address: p.Address}
	for _, k := range p.In {
		out.In = append(out.In, ipsec.Key{SPI: k.SPI, Material: k.Key})
	}
	if p.Out != nil {
		out.Out = &ipsec.Key{SPI: p.Out.SPI, Material: p.Out.Key}
	}
	return out
}

// clearIPsec ends the encryption when there is no encrypted network any more.
func (ap *applier) clearIPsec(ctx context.Context, d *desired) error {
	if ap.cfg.Kernel().ESP == nil || !ap.encrypting || d.hasEncrypted() || d.wantsEncrypted() {
		return nil
	}
	if err := ap.cfg.Kernel().ESP.Set(ctx, ipsec.State{}); err != nil {
		return err
	}
	ap.encrypting = false
	return nil
}

// hasEncrypted reports whether the plan has an encrypted network.
func (d *desired) hasEncrypted() bool {
	if d == nil {
		return false
	}
	for _, n := range d.networks {
		if n.spec.Encrypted {
			return true
		}
	}
	return false
}

// wantsEncrypted reports whether the view has an encrypted network.
func (d *desired) wantsEncrypted() bool {
	if d.input.view == nil {
		return false
	}
	for _, m := range d.input.view.Networks {
		if m.Encrypted {
			return true
		}
	}
	return false
}

// ipsecVersion returns the version of the keys that the kernel uses with this plan, 0
// if it uses none.
func (d *desired) ipsecVersion() uint64 {
	if d.input.ipsec == nil || d.wantsEncrypted() && !d.input.protected {
		return 0
	}
	return d.input.ipsec.Version
}

// vxlanPort is the default of the data path's port (RFC 7348).
const vxlanPort = 4789

// dataPort returns the UDP port of VXLAN frames in clear. Encrypted networks use the
// next port, and the kernel encrypts all traffic to it.
func dataPort(v *wire.NetworkView) uint16 { return cmp.Or(v.Port, vxlanPort) }
