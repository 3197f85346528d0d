// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/nft"
	"skep/store/errkind"
)

// Attachment is a container's connection to a network.
type Attachment struct {
	ID        string // of the container
	Network   string
	Namespace string // the path of the container's namespace
	Interface string // the device's name there
	Addresses []netip.Prefix
	MAC       net.HardwareAddr
	Sysctls   []string `json:",omitempty"` // of the device
}

// endpoint is an attachment as it was made.
type endpoint struct {
	Attachment
	// Port is the device's name in the network's namespace.
	Port string
	// Inode is that of the container's namespace: another namespace may have the same
	// path later.
	Inode uint64

	chain nft.Chain // what the port may send
}

func newEndpoint(a Attachment) endpoint {
	e := endpoint{Attachment: a, Port: portName(a.ID, a.Network)}
	e.Addresses = slices.Clone(a.Addresses)
	e.Inode = inode(a.Namespace)
	e.chain = planChain(e.Port, e.MAC, e.Addresses)
	return e
}

func inode(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return st.Ino
}

func (a Attachment) equal(b Attachment) bool {
	return a.ID == b.ID && a.Network == b.Network && a.Namespace == b.Namespace && a.Interface == b.Interface &&
		slices.Equal(a.Addresses, b.Addresses) && bytes.Equal(a.MAC, b.MAC) && slices.Equal(a.Sysctls, b.Sysctls)
}

func (a Attachment) check() error {
	switch {
	case a.ID == "":
		return errors.New("the container's ID is missing")
	case len(a.MAC) != len(link.MAC{}):
		return fmt.Errorf("MAC %q: not six bytes", a.MAC)
	case a.Interface == "" || len(a.Interface) >= unix.IFNAMSIZ:
		return fmt.Errorf("device name %q: must be 1 to %d bytes long", a.Interface, unix.IFNAMSIZ-1)
	case len(a.Addresses) == 0:
		return errors.New("there is no address")
	}
	return nil
}

// Attach connects a container to a network that has been set. When it returns, packets
// pass. If the container is connected in the same way already, Attach changes nothing,
// and if it is connected in another way, it is connected anew.
func (o *Overlay) Attach(ctx context.Context, a Attachment) error {
	if err := a.check(); err != nil {
		return fmt.Errorf("attach to network %s: %w", a.Network, err)
	}
	s, err := o.lockSegment(ctx, a.Network)
	if err != nil {
		return err
	}
	if s == nil {
		return errkind.Errorf(errdefs.ErrNotFound, "network %s is not on this node", a.Network)
	}
	defer s.unlock()
	if err := o.attach(ctx, s, newEndpoint(a)); err != nil {
		return fmt.Errorf("attach to network %s: %w", a.Network, err)
	}
	return nil
}

func (o *Overlay) attach(ctx context.Context, s *segment, e endpoint) error {
	if s.dirty {
		if _, _, err := o.converge(ctx, s); s.dirty {
			return err
		}
	}
	if old, ok := o.find(e.ID, e.Network); ok {
		if old.equal(e.Attachment) && old.Inode == e.Inode {
			if _, there, err := s.link.Device(old.Port); there || err != nil {
				return err
			}
		}
		if err := o.detach(s, old); err != nil {
			return err
		}
	}
	if !link.Pinned(e.Namespace) {
		return fmt.Errorf("there is no network namespace at %s", e.Namespace)
	}
	ends := o.endpointsOf(s.id)
	if slices.ContainsFunc(ends, func(other endpoint) bool { return other.Port == e.Port }) {
		return fmt.Errorf("bridge port %s belongs to another container", e.Port)
	}
	if err := o.plug(s, ends, e); err != nil {
		s.dirty = true
		return err
	}
	return nil
}

// plug writes the port's rules, makes the devices, adds the forwarding entries and
// saves the record, in this order. The next process removes devices that have no
// record.
func (o *Overlay) plug(s *segment, ends []endpoint, e endpoint) error {
	all := append(slices.Clone(ends), e)
	if err := s.filter(planTable(sorted(all), o.table)); err != nil {
		return err
	}
	err := o.addPort(s, e)
	if err == nil {
		err = s.updateFDB(ends, all, e)
	}
	if err == nil {
		err = o.disk.saveEndpoint(e)
	}
	if err != nil {
		return errors.Join(err, s.link.Remove(e.Port))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.endpoints[e.ID] == nil {
		o.endpoints[e.ID] = map[string]endpoint{}
	}
	o.endpoints[e.ID][e.Network] = e
	return nil
}

// filter replaces the table that checks the senders of frames.
func (s *segment) filter(next nft.Table) error {
	if err := s.nft.Apply(s.table, next); err != nil {
		// The difference does not apply if another program has changed the table.
		if replaceErr := s.nft.Replace(next); replaceErr != nil {
			return errors.Join(err, replaceErr)
		}
	}
	s.table = next
	return nil
}

// updateFDB updates the forwarding entries of endpoints that were added or removed.
func (s *segment) updateFDB(before, after []endpoint, moved ...endpoint) error {
	k := newFDBKeys()
	k.addEndpoints(moved)
	now, _ := planFDBSubset(s.net, before, k)
	next, _ := planFDBSubset(s.net, after, k) // Set has returned the errors of invalid peers
	return s.applyFDB(k, now, next)
}

// applyFDB programs the differences between the entries of the keys.
func (s *segment) applyFDB(k fdbKeys, now, next fdb) error {
	set, drop := now.diff(next)
	if err := s.program(set, drop, s.onHost(set), s.onHost(drop)); err != nil {
		return err
	}
	if s.peersKnown {
		s.fdb.replace(k, next)
	}
	return nil
}
