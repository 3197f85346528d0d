package wire

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"skep/store/labelspec"
)

// EdgeFact is a fact about the ways into the swarm from outside: the proxy, the relay for IPv6, bound
// ports and floating addresses. [Member] is one too, because it belongs to no network. Its key is ID, and exactly one of
// the pointers is set. Only nodes that run the proxy are sent Proxy, Routes, Certificate, Challenge and Gap.
type EdgeFact struct {
	ID          string         `cbor:"1,keyasint,omitempty"`
	Proxy       *Proxy         `cbor:"2,keyasint,omitempty"`
	Routes      *ServiceRoutes `cbor:"3,keyasint,omitempty"`
	Certificate *Certificate   `cbor:"4,keyasint,omitempty"`
	Challenge   *Challenge     `cbor:"5,keyasint,omitempty"`
	Relay       *Relay         `cbor:"6,keyasint,omitempty"`
	Address     *Address       `cbor:"7,keyasint,omitempty"`
	Bound       *Bound         `cbor:"8,keyasint,omitempty"`
	Gap         *Gap           `cbor:"9,keyasint,omitempty"`
	Private     *Private       `cbor:"10,keyasint,omitempty" format:"7"`
	Member      *Member        `cbor:"11,keyasint,omitempty" format:"7"`
}

// IsNew reports whether the fact describes a service in a way that 1.2.0 cannot decode.
func (f *EdgeFact) IsNew() bool { return f.Private != nil || f.Member != nil }

// Private has the TCP ports of a service in the routing mesh that accept only private sources. They are missing from
// [NetworkService.Published] and from [Bound], so a node that is sent no such facts does not publish them.
type Private struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Ports has each port once for each of its addresses, or once without an address.
	Ports []labelspec.Binding `cbor:"2,keyasint,omitempty"`
}

// Member says that a service belongs to a stack. A node needs it even if it has none of the service's networks: in the
// stack's containers, Names must not resolve to anything outside the stack.
type Member struct {
	Service string `cbor:"1,keyasint,omitempty"`
	Stack   string `cbor:"2,keyasint,omitempty"`
	// Names are the service's DNS names on any network, whether or not it has a task.
	Names []string `cbor:"3,keyasint,omitempty"`
}

// Relay says that the published ports of a service answer on IPv6.
type Relay struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Bound has the ports of a service in the routing mesh that answer at some addresses only. They are
// missing from [NetworkService.Published], so a node that is sent no such facts does not publish them.
type Bound struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Ports has each port once for each of its addresses.
	Ports []labelspec.Binding `cbor:"2,keyasint,omitempty"`
}

// Address is a floating address. Holder is empty if no node is to have it.
type Address struct {
	Address netip.Addr `cbor:"1,keyasint,omitempty"`
	Holder  string     `cbor:"2,keyasint,omitempty"`
	Epoch   uint64     `cbor:"3,keyasint,omitempty"`
}

func (f *EdgeFact) check(gone bool) error {
	switch {
	case f.ID == "":
		return errors.New("proxy configuration item has no ID")
	case gone:
		return checkDeletion(f, &EdgeFact{ID: f.ID})
	case f.Address != nil && invalid(f.Address.Address):
		return fmt.Errorf("invalid floating IP %v", f.Address.Address)
	case f.Bound != nil && slices.ContainsFunc(f.Bound.Ports, func(b labelspec.Binding) bool { return !b.Address.IsValid() || b.Port == 0 }):
		return fmt.Errorf("invalid bound ports %v", f.Bound.Ports)
	}
	set := 0
	for _, field := range reflect.ValueOf(f).Elem().Fields() {
		if field.Kind() == reflect.Pointer && !field.IsNil() {
			set++
		}
	}
	if set != 1 {
		return fmt.Errorf("proxy configuration item %q does not have exactly one part", f.ID)
	}
	return nil
}
