package networkapi

import (
	"context"
	"maps"
	"net/http"
	"net/netip"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/labelspec"
	"skep/store/object"
)

func (a *API) networkCreate(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[network.CreateRequest](r)
	switch {
	case err != nil:
		return err
	case req.Name == "":
		return httpapi.Invalid("network name cannot be empty")
	case object.Predefined(req.Name) || req.Name == "default":
		return errkind.Errorf(errdefs.ErrPermissionDenied,
			"operation is not permitted on predefined %[1]s network: %[1]s is a pre-defined network and cannot be created", req.Name)
	}
	create := a.createLocalNetwork
	switch req.Driver {
	case "", "bridge", "macvlan", "ipvlan":
	case "overlay":
		create = a.createOverlay
	case "host", "null":
		return errkind.Errorf(errdefs.ErrPermissionDenied, "only one instance of %q network is allowed", req.Driver)
	default:
		return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found", req.Driver)
	}
	id, err := create(r.Context(), req)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), id)
	return httpapi.WriteJSON(w, http.StatusCreated, network.CreateResponse{ID: id})
}

func (a *API) createOverlay(ctx context.Context, req network.CreateRequest) (string, error) {
	if req.ConfigOnly || req.ConfigFrom != nil && req.ConfigFrom.Network != "" {
		return "", httpapi.Invalid("config-only networks are supported only for the drivers bridge, macvlan and ipvlan")
	}
	n, err := NewOverlay(req)
	if err != nil {
		return "", err
	}
	return n.ID, a.addNetwork(ctx, n)
}

// addNetwork adds a network to the swarm, unless it conflicts with an existing
// one.
func (a *API) addNetwork(ctx context.Context, n *object.Network) error {
	own, err := a.Networks.List(ctx)
	if err != nil {
		return err
	}
	for _, other := range own {
		if other.Name == n.Spec.Name {
			return errkind.Errorf(errdefs.ErrAlreadyExists, "network with name %s already exists", n.Spec.Name)
		}
	}
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if err = CheckConflicts(s, n); err != nil {
			return err
		}
		tx.Create(n)
		return nil
	})
	if errdefs.IsUnavailable(err) && !a.Swarm.Info(ctx).ControlAvailable {
		// Docker's status for this route; elsewhere a worker replies 503.
		return errkind.Errorf(errdefs.ErrPermissionDenied, "%v", err)
	}
	return err
}

// NewOverlay returns the network that a client requests.
func NewOverlay(req network.CreateRequest) (*object.Network, error) {
	if req.Scope != "" && req.Scope != "swarm" {
		return nil, httpapi.Invalid("overlay networks must have the scope swarm")
	}
	if req.EnableIPv4 != nil && !*req.EnableIPv4 {
		return nil, httpapi.Invalid("IPv4 cannot be disabled in a Swarm scoped network")
	}
	n := &object.Network{}
	n.ID = ident.NewID()
	n.Spec = swarm.NetworkSpec{
		Annotations:         swarm.Annotations{Name: req.Name, Labels: httpapi.OrEmpty(req.Labels)},
		DriverConfiguration: &swarm.Driver{Name: req.Driver, Options: req.Options},
		IPv6Enabled:         req.EnableIPv6 != nil && *req.EnableIPv6,
		Internal:            req.Internal, Attachable: req.Attachable, Ingress: req.Ingress,
		Scope: "swarm",
	}
	if req.IPAM != nil {
		if err := fillIPAM(n, *req.IPAM, req.EnableIPv6); err != nil {
			return nil, err
		}
	}
	if _, err := labelspec.ReservedAddresses(req.Labels); err != nil {
		return nil, httpapi.Invalid("%v", err)
	}
	return n, object.ValidateNetwork(n)
}

// fillIPAM copies the client's address settings. An IPv6 subnet turns on IPv6
// unless the request turns it off: stack files have no other way to request IPv6.
func fillIPAM(n *object.Network, ipam network.IPAM, enable *bool) error {
	if ipam.Driver != "" && ipam.Driver != "default" {
		return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found", ipam.Driver)
	}
	o := &swarm.IPAMOptions{Driver: swarm.Driver{Name: "default", Options: ipam.Options}}
	n.Spec.IPAMOptions = o
	for _, c := range ipam.Config {
		if c.Subnet.Addr().Is6() {
			if enable != nil && !*enable {
				return httpapi.Invalid("subnet %s needs IPv6, which is disabled for the network", c.Subnet)
			}
			n.Spec.IPv6Enabled = true
		}
		o.Configs = append(o.Configs, swarm.IPAMConfig{Subnet: c.Subnet, Range: c.IPRange, Gateway: c.Gateway})
		if len(c.AuxAddress) > 0 && n.Auxiliary == nil {
			n.Auxiliary = map[string]netip.Addr{}
		}
		maps.Copy(n.Auxiliary, c.AuxAddress)
	}
	return nil
}

// CheckConflicts refuses a network that conflicts with an existing one. Networks
// that are being removed do not count: the allocator waits until their subnet and
// number are free.
func CheckConflicts(s *store.Snapshot, n *object.Network) error {
	vni, numbered, err := n.WantedVNI()
	if err != nil {
		return err
	}
	for other := range s.Networks.All() {
		if other.PendingDelete {
			continue
		}
		switch {
		case n.Spec.Ingress && other.Spec.Ingress:
			return errkind.Errorf(errdefs.ErrAlreadyExists, "ingress network (%s) is already present", other.ID)
		case other.Spec.Name == n.Spec.Name:
			return errkind.Errorf(errdefs.ErrAlreadyExists, "network with name %s already exists", n.Spec.Name)
		}
		if numbered && other.VNI == vni {
			return httpapi.Invalid("VXLAN ID %d is in use by network %s", vni, other.Spec.Name)
		}
		if n.Spec.IPAMOptions == nil {
			continue
		}
		for _, c := range n.Spec.IPAMOptions.Configs {
			if subnet := overlapping(other, c.Subnet); subnet.IsValid() {
				return httpapi.Invalid("invalid pool request: Pool overlaps with other one on this address space: %s is in use by network %s", subnet, other.Spec.Name)
			}
		}
	}
	return nil
}

// overlapping returns the subnet of n, allocated or requested, that overlaps with
// another.
func overlapping(n *object.Network, subnet netip.Prefix) netip.Prefix {
	for _, o := range []*swarm.IPAMOptions{n.IPAMOptions, n.Spec.IPAMOptions} {
		if o == nil {
			continue
		}
		for _, c := range o.Configs {
			if c.Subnet.Overlaps(subnet) {
				return c.Subnet
			}
		}
	}
	return netip.Prefix{}
}
