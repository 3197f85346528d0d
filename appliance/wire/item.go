package wire

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/tunnel"
)

// Encoded returns the item with its encoding, which is then reused for all messages.
// The item must not be changed afterwards. The error is that with which a [View] would
// reject it.
func (i NetworkItem) Encoded() (NetworkItem, error) {
	if err := i.check(); err != nil {
		return i, err
	}
	b, err := i.MarshalCBOR()
	if err != nil {
		return i, fmt.Errorf("encode network item: %w", err)
	}
	if len(b) > maxItem {
		return i, fmt.Errorf("network item of %d bytes: %w", len(b), ErrTooLarge)
	}
	i.encoded = b
	return i, nil
}

// MarshalCBOR implements [cbor.Marshaler].
func (i NetworkItem) MarshalCBOR() ([]byte, error) {
	if i.encoded != nil {
		return i.encoded, nil
	}
	type plain NetworkItem
	return object.Encode(plain(i))
}

// Size returns how many bytes an item takes in a frame. It must be [NetworkItem.Encoded].
func (i NetworkItem) Size() int { return len(i.encoded) }

// Same reports whether two items are equal. Both must be [NetworkItem.Encoded].
func (i NetworkItem) Same(other NetworkItem) bool { return bytes.Equal(i.encoded, other.encoded) }

// Parts splits a set into messages that fit in frames. Its items must be
// [NetworkItem.Encoded].
func (n *Networks) Parts() []*Networks {
	const room = MaxFrame - 4096
	var parts []*Networks
	from, size := 0, 0
	cut := func(to int, more bool) {
		parts = append(parts, &Networks{Complete: n.Complete, More: more, Version: n.Version, Items: n.Items[from:to:to]})
	}
	for i := range n.Items {
		if size += n.Items[i].Size(); size > room || i-from == maxItems {
			cut(i, true)
			from, size = i, n.Items[i].Size()
		}
	}
	cut(len(n.Items), false)
	return parts
}

const (
	// maxItem is the largest size of an item in bytes, so that many fit in a frame.
	maxItem = 64 << 10
	// maxItems is the most items of a message. The decoder allows 65536.
	maxItems = 1 << 15
)

// check rejects items that are invalid whatever the state of the swarm.
func (i *NetworkItem) check() error {
	set := 0
	for _, there := range []bool{i.Network != nil, i.Service != nil, i.Endpoint != nil, i.Host != nil, i.Edge != nil} {
		if there {
			set++
		}
	}
	if set != 1 {
		return errors.New("network update item does not have exactly one part: expected one network, service, endpoint, host or proxy setting")
	}
	switch {
	case i.Network != nil:
		return i.Network.check(i.Gone)
	case i.Service != nil:
		return i.Service.check(i.Gone)
	case i.Endpoint != nil:
		return i.Endpoint.check(i.Gone)
	case i.Edge != nil:
		return i.Edge.check(i.Gone)
	default:
		return i.Host.check(i.Gone)
	}
}

// maxVNI is the largest number that a frame between nodes can carry.
const maxVNI = 1<<24 - 1

func (n *Network) check(gone bool) error {
	switch {
	case n.ID == "":
		return errors.New("network has no ID")
	case gone:
		return checkDeletion(n, &Network{ID: n.ID})
	case n.VNI == 0 || n.VNI > maxVNI || n.MTU < 0 || n.MTU > 1<<16:
		return fmt.Errorf("network %q: VNI %d or MTU %d is out of range", n.ID, n.VNI, n.MTU)
	}
	for _, s := range n.Subnets {
		if !s.Prefix.IsValid() || s.Gateway.IsValid() && !s.Prefix.Contains(s.Gateway) {
			return fmt.Errorf("network %q: invalid subnet %v with gateway %v", n.ID, s.Prefix, s.Gateway)
		}
	}
	return nil
}

func (s *NetworkService) check(gone bool) error {
	switch {
	case s.Network == "" || s.ID == "":
		return errors.New("service on a network has no ID")
	case gone:
		return checkDeletion(s, &NetworkService{Network: s.Network, ID: s.ID})
	case slices.ContainsFunc(s.VIPs, invalid):
		return fmt.Errorf("service %q: invalid VIPs %v", s.ID, s.VIPs)
	case s.Source != "" && s.Source != labelspec.SourcePreserve && s.Source != labelspec.SourceSNAT:
		return fmt.Errorf("service %q: invalid source %q", s.ID, s.Source)
	}
	return nil
}

func (e *Endpoint) check(gone bool) error {
	switch {
	case e.Network == "" || e.ID == "":
		return errors.New("endpoint has no ID")
	case gone:
		return checkDeletion(e, &Endpoint{Network: e.Network, ID: e.ID})
	case len(e.Addresses) == 0 || slices.ContainsFunc(e.Addresses, invalid):
		return fmt.Errorf("endpoint %q: invalid addresses %v", e.ID, e.Addresses)
	case e.State != EndpointPrepared && e.State != EndpointActive && e.State != EndpointDraining:
		return fmt.Errorf("endpoint %q: invalid state %q", e.ID, e.State)
	}
	return nil
}

func (h *Host) check(gone bool) error {
	switch {
	case h.ID == "":
		return errors.New("host has no ID")
	case gone:
		return checkDeletion(h, &Host{ID: h.ID})
	case h.Slot < 0 || h.Slot > MaxSlot || h.Address.IsValid() && invalid(h.Address):
		return fmt.Errorf("host %q: invalid slot %d or address %v", h.ID, h.Slot, h.Address)
	case h.Tunnel.Key != "" && !tunnel.IsKey(h.Tunnel.Key):
		return fmt.Errorf("host %q: invalid WireGuard key %q", h.ID, h.Tunnel.Key)
	}
	return nil
}

// checkDeletion rejects a deletion that carries more than its key.
func checkDeletion(item, key any) error {
	if !reflect.DeepEqual(item, key) {
		return errors.New("a deletion in a network update contains more than its key")
	}
	return nil
}

func invalid(a netip.Addr) bool {
	return !a.IsValid() || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" || a.Is4In6()
}
