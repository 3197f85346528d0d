// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/store/tunnel"
)

// converge makes a network's namespace what it should be, whatever exists. It returns
// the number and a description of the differences. The caller has locked the segment.
func (o *Overlay) converge(ctx context.Context, s *segment) (repaired int, words []string, err error) {
	s.dirty = true
	if s.link == nil || !link.Pinned(s.path) {
		if err = o.makeNamespace(s); err != nil {
			return 0, nil, err
		}
		repaired, words = 1, []string{"the namespace is missing"}
	}
	ends := o.endpointsOf(s.id)
	want := planLayout(s.net, ends, o.table)
	wantedFDB, planErr := planFDB(s.net, ends)
	have, err := s.observe(o.table, ends)
	if err != nil {
		return repaired, words, err
	}
	d := compare(want, wantedFDB, s.peersKnown, have)
	if err := link.Within(s.path, s.settings); err != nil {
		return repaired, words, err
	}
	if err := o.apply(ctx, s, want, d); err != nil {
		return repaired, append(words, d.faults...), err
	}
	s.table, s.fdb, s.dirty = want.table, fdb{}, false
	if s.peersKnown {
		s.fdb = wantedFDB
	}
	return repaired + d.size(), append(words, d.faults...), planErr
}

// makeNamespace makes the namespace without devices.
func (o *Overlay) makeNamespace(s *segment) error {
	if err := s.destroy(); err != nil {
		return err
	}
	err := link.Create(s.path, func() error {
		return errors.Join(link.Loopback(), s.settings(), s.connect())
	})
	if err != nil {
		return errors.Join(err, s.close())
	}
	return nil
}

// apply makes the changes of d. An earlier run may have stopped after any step. The
// table is written before the ports are made, so that no frame passes unchecked.
func (o *Overlay) apply(ctx context.Context, s *segment, want layout, d difference) error {
	if err := s.link.Remove(d.remove...); err != nil {
		return err
	}
	if d.makeBridge {
		if err := s.link.AddBridge(bridgeName, want.bridge.MAC, want.bridge.MTU); err != nil {
			return err
		}
	}
	if d.bridge {
		if err := s.setBridge(want); err != nil {
			return err
		}
	}
	if d.makeVxlan {
		if err := o.addVxlan(ctx, s, want.vxlan); err != nil {
			return err
		}
	}
	if d.vxlan {
		if err := o.setVxlan(s, want); err != nil {
			return err
		}
	}
	if d.table {
		if err := s.nft.Replace(want.table); err != nil {
			return err
		}
	}
	if err := o.applyPorts(s, d); err != nil {
		return err
	}
	return s.program(d.set, d.drop, d.hostSet, d.hostDrop)
}

func (s *segment) setBridge(want layout) error {
	br, err := s.device(bridgeName)
	if err != nil {
		return err
	}
	if err := s.link.SetMTU(br, want.bridge.MTU); err != nil {
		return err
	}
	if err := s.link.SetMAC(br, want.bridge.MAC); err != nil {
		return err
	}
	return link.Within(s.path, func() error {
		if err := bridgeSettings(); err != nil {
			return err
		}
		return s.link.SetHost(br, want.bridge.MAC, want.addresses)
	})
}

// vniTimeout is how long addVxlan waits for a VNI. A process may have been killed
// while it made a device, and the kernel takes some time to remove it.
const vniTimeout = 2 * time.Second

func (o *Overlay) addVxlan(ctx context.Context, s *segment, v link.Vxlan) error {
	underlay := o.host
	if tunnel.Has(v.Local) {
		err := o.tunnel.For(v.Local, func() (err error) {
			underlay, err = link.Open()
			return err
		})
		if err != nil {
			return err
		}
		defer underlay.Close()
	}
	enough := time.After(vniTimeout)
	for {
		err := underlay.AddVxlan(v, s.path)
		if !errors.Is(err, link.ErrVxlanExists) {
			s.vniTaken = false
			return err
		}
		if s.vniTaken {
			return o.nameOtherVxlan(err, v) // the last attempt has waited already
		}
		select {
		case <-time.After(vniTimeout / 100):
		case <-enough:
			s.vniTaken = true
			return o.nameOtherVxlan(err, v)
		case <-ctx.Done():
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

// nameOtherVxlan adds the name of the device that has v's VNI and port to the error.
// It belongs to another program, since this node's networks have different VNIs.
func (o *Overlay) nameOtherVxlan(taken error, v link.Vxlan) error {
	devices, err := o.host.Devices()
	if err != nil {
		return errors.Join(taken, err)
	}
	for name, d := range devices {
		if d.Vxlan != nil && d.Vxlan.VNI == v.VNI && d.Vxlan.Port == v.Port {
			return fmt.Errorf("%w: %s", taken, name)
		}
	}
	return fmt.Errorf("%w: it is in another network namespace, and may belong to Docker or another Skep node", taken)
}

func (o *Overlay) setVxlan(s *segment, want layout) error {
	t, err := s.device(vxlanName)
	if err != nil {
		return err
	}
	if err = s.link.SetMTU(t, want.vxlan.MTU); err != nil {
		return err
	}
	err = link.Within(s.path, func() error {
		// The device answers neighbour discovery only if it has IPv6.
		return ignoreMissing(link.EnableIPv6(vxlanName, true))
	})
	if err != nil {
		return err
	}
	if err = s.link.SetBridge(vxlanName, bridgeName); err != nil {
		return err
	}
	if err = s.link.SetPortFlags(t, vxlanPortFlags()); err != nil {
		return err
	}
	err = s.link.SetUp(t)
	if errors.Is(err, unix.EADDRINUSE) {
		err = fmt.Errorf("UDP port %d is used by another program: %w", want.vxlan.Port, err)
	}
	return err
}

// applyPorts makes or configures the ports. It tries all of them, since a container
// may end at any time.
func (o *Overlay) applyPorts(s *segment, d difference) error {
	var errs []error
	for _, e := range d.addPorts {
		errs = append(errs, o.addPort(s, e))
	}
	for _, e := range d.setPorts {
		p, err := s.device(e.Port)
		if err == nil {
			err = s.link.SetBridge(e.Port, bridgeName)
		}
		if err == nil {
			err = s.link.SetMTU(p, s.net.MTU)
		}
		if err == nil {
			err = link.Within(e.Namespace, func() error { return link.SetMTU(e.Interface, s.net.MTU) })
		}
		if err == nil {
			err = s.link.SetPort(e.Port, e.MAC)
		}
		if err != nil {
			err = fmt.Errorf("set up bridge port %s of endpoint %s: %w", e.Port, e.ID, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// addPort makes a container's pair of devices.
func (o *Overlay) addPort(s *segment, e endpoint) error {
	err := s.link.AddPortVeth(link.PortVeth{
		Name: e.Port, Bridge: bridgeName, Peer: e.Interface, MAC: e.MAC, MTU: s.net.MTU,
		Addresses: e.Addresses,
	}, e.Namespace)
	if err == nil && len(e.Sysctls) > 0 {
		err = link.Within(e.Namespace, func() error { return link.DeviceSysctls(e.Interface, e.Sysctls) })
	}
	if err != nil {
		return errors.Join(fmt.Errorf("connect %s: %w", e.ID, err), s.link.Remove(e.Port))
	}
	return nil
}

// program changes the forwarding entries of the VXLAN device and of the bridge.
func (s *segment) program(set, drop, hostSet, hostDrop []link.Entry) error {
	if len(set)+len(drop) > 0 {
		t, err := s.device(vxlanName)
		if err != nil {
			return err
		}
		if err := s.link.Program(t.Index, set, drop); err != nil {
			return err
		}
	}
	if len(hostSet)+len(hostDrop) > 0 {
		br, err := s.device(bridgeName)
		if err != nil {
			return err
		}
		return s.link.Program(br.Index, hostSet, hostDrop)
	}
	return nil
}

func (s *segment) device(name string) (link.Device, error) {
	d, ok, err := s.link.Device(name)
	if err == nil && !ok {
		err = fmt.Errorf("%s is missing", name)
	}
	return d, err
}
