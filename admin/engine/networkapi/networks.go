package networkapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
)

func (a *API) networkRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /networks", a.networkList),
		a.Router.Read("GET /networks/{$}", a.networkList),
		a.Router.Read("GET /networks/{id}", a.networkInspect),
		a.Router.Write(admin.Operator, "POST /networks/create", a.networkCreate),
		a.Router.Write(admin.Operator, "POST /networks/prune", a.networkPrune),
		a.Router.Write(admin.Operator, "POST /networks/{id}/connect", a.networkConnect),
		a.Router.Write(admin.Operator, "POST /networks/{id}/disconnect", a.networkDisconnect),
		a.Router.Write(admin.Operator, "DELETE /networks/{id}", a.networkRemove),
	}
}

// someNetwork is a network of this node or, if swarm is set, of the swarm.
type someNetwork struct {
	network.Inspect
	swarm *object.Network
	// onWorker is set for a network of the swarm that comes from [Overlays]. Then swarm is nil.
	onWorker bool
}

// networks returns the swarm's networks, and the node's own. A worker, and a manager without a
// leader, know only those of the swarm that they use. There the snapshot is nil.
func (a *API) networks(ctx context.Context) (all []someNetwork, s *store.Snapshot, err error) {
	own, err := a.Networks.List(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, reads := httpapi.ReadOnlyReply(ctx)
	if s, err = a.State.Read(ctx); err != nil && (!errdefs.IsUnavailable(err) || !reads && a.Swarm.Info(ctx).ControlAvailable) {
		return nil, nil, err
	}
	if err == nil {
		for n := range s.Networks.All() {
			if !n.PendingDelete {
				all = append(all, someNetwork{Inspect: network.Inspect{Network: showNetwork(n)}, swarm: n})
			}
		}
	} else if a.Overlays != nil {
		for _, n := range a.Overlays.Overlays() {
			all = append(all, someNetwork{Inspect: n, onWorker: true})
		}
	}
	for _, n := range own {
		known := slices.ContainsFunc(all, func(o someNetwork) bool { return o.ID == n.ID })
		if !known { // the swarm's networks with containers here are in both lists
			all = append(all, someNetwork{Inspect: n})
		}
	}
	return all, s, nil
}

func (a *API) networkList(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "dangling", "driver", "id", "label", "name", "scope", "type")
	if err != nil {
		return err
	}
	for _, kind := range f.Values("type") {
		if kind != "custom" && kind != "builtin" {
			return httpapi.Invalid("invalid filter: 'type'='%s'", kind)
		}
	}
	dangling, err := f.Bool("dangling", false)
	if err != nil {
		return err
	}
	all, s, err := a.networks(r.Context())
	if err != nil {
		return err
	}
	var users map[string]bool
	if f.Has("dangling") && s != nil {
		users = usedNetworks(s)
	}
	list := []network.Summary{}
	for _, n := range all {
		// Networks that cannot be removed are never dangling.
		unused := !object.Predefined(n.Name) && !n.Ingress && len(n.Containers) == 0 && !users[n.ID]
		if matchNetwork(f, n.Network) && (!f.Has("dangling") || dangling == unused) {
			list = append(list, network.Summary{Network: networkShape(n.Inspect).Network})
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, list)
}

func matchNetwork(f httpapi.Filters, n network.Network) bool {
	kind := "custom"
	if object.Predefined(n.Name) {
		kind = "builtin"
	}
	return f.Exact("driver", n.Driver) && f.Prefix("id", n.ID) && f.Contains("name", n.Name) &&
		f.Exact("scope", n.Scope) && f.Exact("type", kind) && f.Labels("label", n.Labels)
}

// networkShape replaces nulls that clients do not expect, and gives the names of peers Docker's form.
func networkShape(n network.Inspect) network.Inspect {
	n.Labels, n.Options, n.Containers = httpapi.OrEmpty(n.Labels), httpapi.OrEmpty(n.Options), httpapi.OrEmpty(n.Containers)
	if n.IPAM.Driver == "" {
		n.IPAM.Driver = "default"
	}
	for i, peer := range n.Peers {
		n.Peers[i].Name = swarmstate.NodeTag(peer.Name)
	}
	return n
}

func (a *API) networkInspect(w http.ResponseWriter, r *http.Request) error {
	n, s, err := a.findNetwork(r.Context(), r.PathValue("id"), httpapi.Param(r, "scope"))
	if err != nil {
		return err
	}
	if n.swarm != nil {
		describeNetwork(s, &n.Inspect, n.swarm, a.Swarm.Info(r.Context()).NodeID)
		if httpapi.Flag(r, "verbose") {
			n.Services = networkServices(s, n.swarm)
		}
	}
	if n.onWorker && httpapi.Flag(r, "verbose") {
		n.Services = a.Overlays.OverlayServices(n.ID)
	}
	if httpapi.Minor(r) >= 52 {
		n.Status = networkStatus(s, n)
	}
	return httpapi.WriteJSON(w, http.StatusOK, networkShape(n.Inspect))
}

// findNetwork finds a network by ID, name, or prefix of an ID, in this order.
func (a *API) findNetwork(ctx context.Context, ref, scope string) (someNetwork, *store.Snapshot, error) {
	all, s, err := a.networks(ctx)
	if err != nil {
		return someNetwork{}, nil, err
	}
	n, err := pickNetwork(all, ref, scope)
	return n, s, err
}

func pickNetwork(all []someNetwork, ref, scope string) (someNetwork, error) {
	var found []someNetwork
	for _, fits := range []func(n someNetwork) bool{
		func(n someNetwork) bool { return n.ID == ref },
		func(n someNetwork) bool { return n.Name == ref },
		func(n someNetwork) bool { return ident.Abbreviates(ref, n.ID) },
	} {
		for _, n := range all {
			// Predefined networks count as the swarm's: every node has them.
			if fits(n) && (scope == "" || scope == n.Scope || scope == "swarm" && object.Predefined(n.Name)) {
				found = append(found, n)
			}
		}
		if len(found) > 0 {
			break
		}
	}
	switch len(found) {
	case 0:
		return someNetwork{}, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", ref)
	case 1:
		return found[0], nil
	}
	return someNetwork{}, httpapi.Invalid("network %s is ambiguous (%d matches found)", ref, len(found))
}

// Networks is the node's local networks, and its part of the swarm's.
type Networks interface {
	List(ctx context.Context) ([]network.Inspect, error)
	// Check tests a network of the swarm, given by ID or name, on this node. It
	// changes nothing and takes a few seconds at most.
	Check(ctx context.Context, network string) (object.NodeCheck, error)
	Health(ctx context.Context) object.NetworkHealth
}

// Overlays is what the node knows of the swarm's networks without a manager's state.
type Overlays interface {
	// Overlays returns the ingress network, and the networks of the node's containers. The name of
	// a peer is its node's ID.
	Overlays() []network.Inspect
	OverlayServices(id string) map[string]network.ServiceInfo
}
