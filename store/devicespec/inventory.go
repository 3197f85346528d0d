package devicespec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
)

// pluginType is the type of the plugin entries in a node's description that carry device names. Docker's description has
// no field for devices.
const pluginType = "CDI"

// Inventory lists a node's CDI devices by their full names, such as nvidia.com/gpu=0. The part before "=" is the
// device's kind.
type Inventory struct {
	// Names are all names that a container can ask for. One card usually has several: its index, its UUID, and [All].
	Names []string
	// Units have one name for each card. They are what is counted and reserved, in this order.
	Units []string
}

// Resources returns the units as generic resources.
func (inv Inventory) Resources() (all []swarm.GenericResource) {
	for _, unit := range inv.Units {
		kind, name, _ := strings.Cut(unit, "=")
		all = append(all, swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: kind, Value: name}})
	}
	return all
}

// AddTo adds the inventory to a node's description.
func (inv Inventory) AddTo(d *swarm.NodeDescription) {
	d.Resources.GenericResources = append(d.Resources.GenericResources, inv.Resources()...)
	for _, name := range inv.Names {
		d.Engine.Plugins = append(d.Engine.Plugins, swarm.PluginDescription{Type: pluginType, Name: name})
	}
}

// Of returns the inventory in a node's description.
func Of(d *swarm.NodeDescription) (inv Inventory) {
	for _, p := range d.Engine.Plugins {
		if p.Type == pluginType {
			inv.Names = append(inv.Names, p.Name)
		}
	}
	for _, g := range d.Resources.GenericResources {
		if n := g.NamedResourceSpec; n != nil && IsKind(n.Kind) {
			inv.Units = append(inv.Units, n.Kind+"="+n.Value)
		}
	}
	return inv
}

// OfKind returns the units of a kind.
func (inv Inventory) OfKind(kind string) []string {
	return slices.DeleteFunc(slices.Clone(inv.Units), func(unit string) bool { return !strings.HasPrefix(unit, kind+"=") })
}

// Resolve returns the full names of the devices that satisfy the requests, each once. If a request cannot be satisfied,
// missing describes the lacking device for an error message, as in "a GPU".
func (inv Inventory) Resolve(requests []container.DeviceRequest) (names []string, missing string) {
	for _, r := range requests {
		found, missing := inv.resolve(r)
		if missing != "" {
			return nil, missing
		}
		for _, name := range found {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names, ""
}

// resolve is [Inventory.Resolve] for one request. A request has either a count of GPUs, where a negative count means
// all, or a list of devices. A listed device may have a short name such as "0", which means a GPU.
func (inv Inventory) resolve(r container.DeviceRequest) (names []string, missing string) {
	kind := inv.gpuKind(vendorOf(r))
	units := inv.OfKind(kind)
	needsKind := r.Count != 0 || slices.ContainsFunc(r.DeviceIDs, func(id string) bool { return !IsName(id) })
	switch {
	case needsKind && kind == "":
		return nil, "a GPU"
	case needsKind && len(units) == 0:
		return nil, "a device of the kind " + kind
	case r.Count > len(units):
		return nil, fmt.Sprintf("%d devices of the kind %s", r.Count, kind)
	case r.Count > 0:
		return units[:r.Count], ""
	case r.Count < 0 && slices.Contains(inv.Names, kind+"="+All):
		return []string{kind + "=" + All}, ""
	case r.Count < 0:
		return units, ""
	}
	for _, name := range r.DeviceIDs {
		if !IsName(name) {
			name = kind + "=" + name
		}
		if !slices.Contains(inv.Names, name) {
			return nil, "the device " + name
		}
		names = append(names, name)
	}
	return names, ""
}

// gpuKind returns the kind of a vendor's GPUs. Without a vendor it returns a kind of GPU that the node has, or "".
// NVIDIA and AMD come first, because a machine with such a card often has an integrated GPU, too.
func (inv Inventory) gpuKind(vendor string) (kind string) {
	if vendor != "" {
		return vendor + "/" + gpuClass
	}
	for _, preferred := range []string{"nvidia.com/gpu", "amd.com/gpu"} {
		if len(inv.OfKind(preferred)) > 0 {
			return preferred
		}
	}
	for _, unit := range inv.Units {
		if unitKind, _, _ := strings.Cut(unit, "="); Class(unitKind) == gpuClass {
			kind = cmp.Or(kind, unitKind)
		}
	}
	return kind
}
