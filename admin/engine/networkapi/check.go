package networkapi

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/object"
)

const (
	// checkTimeout limits how long all nodes together take to check a network.
	checkTimeout = 5 * time.Second
	// maxCheck limits one node's report, in bytes.
	maxCheck = 32 << 20

	checkPattern = "GET /skep/networks/{id}/check"
)

func (a *API) checkRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/networks", a.networkHealth),
		a.Router.Read(checkPattern, a.networkCheck),
	}
}

// networkHealth reports how this node's part of the swarm's networks is.
func (a *API) networkHealth(w http.ResponseWriter, r *http.Request) error {
	return httpapi.WriteJSON(w, http.StatusOK, a.Networks.Health(r.Context()))
}

// localCheck reports how a network is on this node.
func (a *API) localCheck(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Networks.Check(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, c)
}

// networkCheck reports how a network is on every node that has it. A worker
// reports only for itself.
func (a *API) networkCheck(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeoutCause(r.Context(), checkTimeout, remote.ErrNoAnswer)
	defer cancel()
	ref := r.PathValue("id")
	if ref == object.TunnelCheck && !a.Networks.Health(ctx).WireGuard {
		return httpapi.Invalid("this node does not use WireGuard, so specify the network to check, for example 'skep network check ingress'")
	}
	if _, err := a.Swarm.Replica(); err != nil {
		own, err := a.Networks.Check(ctx, ref)
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, object.NetworkCheck{Name: ref, Nodes: []object.NodeCheck{own}})
	}
	if ref == object.TunnelCheck {
		return a.checkTunnel(ctx, w)
	}
	n, s, err := a.findNetwork(ctx, ref, "")
	switch {
	case err != nil:
		return err
	case n.swarm == nil:
		return httpapi.Invalid("network %s is not a swarm network: there is nothing to check between nodes", n.Name)
	}
	report := object.NetworkCheck{ID: n.ID, Name: n.Name, Nodes: a.checkOnNodes(ctx, nodesOn(s, n.swarm), n.ID)}
	complete(s, &report)
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

// checkTunnel reports the paths through WireGuard from every node.
func (a *API) checkTunnel(ctx context.Context, w http.ResponseWriter) error {
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	report := object.NetworkCheck{Name: object.TunnelCheck, Nodes: a.checkOnNodes(ctx, slices.SortedFunc(s.Nodes.All(), byName), object.TunnelCheck)}
	complete(s, &report)
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

// checkOnNodes checks a network on some nodes, at once. Nodes that
// have not replied when ctx ends are reported as unavailable.
func (a *API) checkOnNodes(ctx context.Context, nodes []*object.Node, network string) []object.NodeCheck {
	type answer struct {
		i     int
		check object.NodeCheck
	}
	answers := make(chan answer, len(nodes)) // late replies stay in the buffer
	list := make([]object.NodeCheck, len(nodes))
	for i, node := range nodes {
		list[i] = object.NodeCheck{Node: node.ID, Unavailable: remote.ErrNoAnswer.Error()}
		// It ends soon after ctx; a late reply is not read.
		go func() { answers <- answer{i, a.checkOnNode(ctx, node, network)} }()
	}
	for range nodes {
		select {
		case got := <-answers:
			list[got.i] = got.check
		case <-ctx.Done():
			return list
		}
	}
	return list
}

// nodesOn returns the nodes that have containers on a network, or all that serve
// it if it is the routing mesh, sorted by name.
func nodesOn(s *store.Snapshot, n *object.Network) []*object.Node {
	on := map[string]bool{}
	for t := range s.TasksOn(n.ID) {
		on[t.NodeID] = true
	}
	for g := range s.StandaloneAttachments.All() {
		if g.Network.ID == n.ID {
			on[g.NodeID] = true
		}
	}
	var nodes []*object.Node
	for node := range s.Nodes.All() {
		if on[node.ID] || n.Spec.Ingress && node.Slot != 0 {
			nodes = append(nodes, node)
		}
	}
	slices.SortFunc(nodes, byName)
	return nodes
}

func byName(a, b *object.Node) int {
	return cmp.Or(cmp.Compare(a.Description.Hostname, b.Description.Hostname), cmp.Compare(a.ID, b.ID))
}

func (a *API) checkOnNode(ctx context.Context, node *object.Node, network string) object.NodeCheck {
	c, err := a.requestCheck(ctx, node, network)
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() || ctx.Err() != nil {
		err = remote.ErrNoAnswer
	}
	if err != nil {
		c = object.NodeCheck{Unavailable: err.Error()}
	}
	c.Node = node.ID // not what the node may claim
	return c
}

func (a *API) requestCheck(ctx context.Context, node *object.Node, network string) (c object.NodeCheck, err error) {
	switch {
	case node.ID == a.Swarm.Info(ctx).NodeID:
		return a.Networks.Check(ctx, network)
	case node.Status.State == swarm.NodeStateDown:
		return c, errors.New("it is down")
	}
	_, path, _ := strings.Cut(checkPattern, " ")
	return remote.Get[object.NodeCheck](ctx, a.Nodes, node.ID, strings.Replace(path, "{id}", network, 1), maxCheck)
}
