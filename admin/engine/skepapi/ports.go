package skepapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/object"
)

const (
	nodePortsPath = "/skep/node-ports"
	// maxPorts limits a node's reply, in bytes.
	maxPorts = 2 << 20
	// portsTimeout is how long "skep status" waits for the nodes.
	portsTimeout = 2 * time.Second
	// maxUnlisted is how many nodes that did not answer are named.
	maxUnlisted = 5
)

// nodePortsRoute gives a manager this node's ports.
func (a *MonitorAPI) nodePortsRoute() admin.Route {
	return a.Router.Read("GET "+nodePortsPath, replyWith(a.ownPorts))
}

func (a *MonitorAPI) ownPorts(ctx context.Context) (api.Ports, error) {
	if a.Ports == nil {
		return api.Ports{}, nil
	}
	return untilDone(ctx, a.Ports)
}

func (a *MonitorAPI) listPorts(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), 2*portsTimeout)
	defer cancel()
	all, err := a.ownPorts(ctx)
	if err != nil {
		all.Caveats = append(all.Caveats, "this node's ports are not listed: "+err.Error())
	}
	lists, unlisted := a.otherPorts(r.Context())
	for _, l := range lists {
		all.Open = append(all.Open, l.Open...)
		all.Closed = append(all.Closed, l.Closed...)
		all.Caveats = append(all.Caveats, l.Caveats...)
		all.Notes = append(all.Notes, l.Notes...)
	}
	if s, replicaErr := a.Swarm.Replica(); replicaErr == nil {
		all.Notes = append(all.Notes, openDataStores(s)...)
	}
	slices.Sort(all.Notes)
	all.Open = api.MergePorts(all.Open)
	all.Closed = api.MergePorts(all.Closed)
	all.Caveats = append(slices.Compact(all.Caveats), a.portCaveats(all.Open, unlisted)...)
	return httpapi.WriteJSON(w, http.StatusOK, all)
}

// otherPorts asks the other nodes, if this one is a manager. It also returns the names of those that did not answer.
func (a *MonitorAPI) otherPorts(ctx context.Context) (lists []api.Ports, unlisted []string) {
	s, err := a.Swarm.Replica()
	if err != nil {
		return nil, nil
	}
	self := a.Swarm.Info(ctx).NodeID
	nodes := slices.DeleteFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return n.ID == self })
	slices.SortFunc(nodes, func(x, y *object.Node) int { return cmp.Compare(x.Description.Hostname, y.Description.Hostname) })
	ctx, cancel := context.WithTimeout(ctx, portsTimeout)
	defer cancel()
	answers := remote.Each(nodes, func(n *object.Node) (api.Ports, error) {
		if n.Status.State != swarm.NodeStateReady {
			return api.Ports{}, errNodeDown
		}
		return remote.Get[api.Ports](ctx, a.Nodes, n.ID, nodePortsPath, maxPorts)
	})
	for _, answer := range answers {
		lists = append(lists, answer.Value)
		if answer.Err != nil {
			unlisted = append(unlisted, answer.Node.Description.Hostname)
		}
	}
	return lists, unlisted
}

func (a *MonitorAPI) portCaveats(open []api.Port, unlisted []string) (caveats []string) {
	if len(open) == 0 && (a.FacesInternet == nil || !a.FacesInternet()) {
		return nil // a swarm without a way to the internet has no list
	}
	if len(unlisted) > maxUnlisted {
		unlisted = append(unlisted[:maxUnlisted], fmt.Sprintf("and %d more", len(unlisted)-maxUnlisted))
	}
	if len(unlisted) > 0 {
		caveats = append(caveats, "nodes that are unreachable are not listed: "+strings.Join(unlisted, ", "))
	}
	if slices.ContainsFunc(open, func(p api.Port) bool { return p.Reach == api.ReachUnknown }) {
		caveats = append(caveats, "a firewall has rules that Skep cannot evaluate: test those ports from outside")
	}
	if slices.ContainsFunc(open, func(p api.Port) bool { return p.Private }) {
		caveats = append(caveats, "a private address is open to the internet if NAT forwards traffic to it, as in many clouds")
	}
	return append(caveats, "Skep cannot see a provider's firewall or NAT")
}
