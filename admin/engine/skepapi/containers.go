package skepapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/object"
)

const (
	nodeContainersPath = "/skep/node-containers"
	// maxContainers limits a node's reply, in bytes.
	maxContainers = 4 << 20
	// containersTimeout limits the wait for all nodes.
	containersTimeout = 3 * time.Second
)

// Containers is this node's containers.
type Containers interface {
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
}

// nodeContainersRoute gives a manager this node's plain containers.
func (a *MonitorAPI) nodeContainersRoute() admin.Route {
	return a.Router.Read("GET "+nodeContainersPath, replyWith(a.ownContainers))
}

// ownContainers returns this node's plain containers, without the fields that name the node.
func (a *MonitorAPI) ownContainers(ctx context.Context) ([]api.PlainContainer, error) {
	all, err := a.Containers.List(ctx, true, false)
	if err != nil {
		return nil, err
	}
	plain := []api.PlainContainer{}
	for _, c := range all {
		if c.Labels[remote.TaskLabel] != "" {
			continue
		}
		details, err := a.Containers.Inspect(ctx, c.ID, false)
		if errdefs.IsNotFound(err) {
			continue // removed since the list was made
		}
		if err != nil {
			return nil, err
		}
		plain = append(plain, api.PlainContainer{
			ID: c.ID, Name: strings.TrimPrefix(details.Name, "/"), Image: c.Image,
			State: c.State, Status: c.Status, Restarts: details.RestartCount, Ports: c.Ports,
		})
	}
	return plain, nil
}

// listContainers asks every node if this one is a manager. It reads the replica, so it also replies without a leader.
func (a *MonitorAPI) listContainers(w http.ResponseWriter, r *http.Request) error {
	s, err := a.Swarm.Replica()
	if err != nil {
		return a.listOwnContainers(w, r)
	}
	ctx, cancel := context.WithTimeout(r.Context(), containersTimeout)
	defer cancel()
	self := a.Swarm.Info(ctx).NodeID
	answers := remote.Each(slices.Collect(s.Nodes.All()), func(n *object.Node) ([]api.PlainContainer, error) {
		return a.containersOn(ctx, n, n.ID == self)
	})
	reply := api.PlainContainers{Containers: []api.PlainContainer{}}
	for _, answer := range answers {
		name := cmp.Or(answer.Node.Description.Hostname, answer.Node.ID)
		if answer.Err != nil {
			reply.Unlisted = append(reply.Unlisted, api.UnlistedNode{Node: name, Reason: whyUnlisted(answer.Err)})
			continue
		}
		reply.Containers = append(reply.Containers, onNode(answer.Value, name, answer.Node.ID)...)
	}
	slices.SortFunc(reply.Unlisted, func(x, y api.UnlistedNode) int { return cmp.Compare(x.Node, y.Node) })
	slices.SortFunc(reply.Containers, byNameAndNode)
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func (a *MonitorAPI) listOwnContainers(w http.ResponseWriter, r *http.Request) error {
	host, err := a.Host.Info(r.Context())
	if err != nil {
		return err
	}
	own, err := a.ownContainers(r.Context())
	if err != nil {
		return err
	}
	slices.SortFunc(own, byNameAndNode)
	return httpapi.WriteJSON(w, http.StatusOK, api.PlainContainers{Containers: onNode(own, host.Name, ""), OnlyNode: host.Name})
}

func (a *MonitorAPI) containersOn(ctx context.Context, n *object.Node, isSelf bool) ([]api.PlainContainer, error) {
	switch {
	case isSelf:
		return untilDone(ctx, a.ownContainers)
	case n.Status.State == swarm.NodeStateDown:
		return nil, errNodeDown
	}
	return remote.Get[[]api.PlainContainer](ctx, a.Nodes, n.ID, nodeContainersPath, maxContainers)
}

// onNode sets the node of each container. What a node says about that is ignored, so none can speak for another.
func onNode(list []api.PlainContainer, name, id string) []api.PlainContainer {
	for i := range list {
		list[i].Node = name
		list[i].NodeID = id
	}
	return list
}

func byNameAndNode(x, y api.PlainContainer) int {
	return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.Node, y.Node))
}

func whyUnlisted(err error) string {
	switch {
	case errors.Is(err, errNodeDown):
		return err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("the node did not respond within %s", containersTimeout)
	}
	return "the node could not be asked: " + err.Error()
}
