package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
)

// listTimeout limits requests for lists of objects, which a manager without a leader answers only after a long wait.
const listTimeout = 5 * time.Second

// node is a node whose audit log or list of users is read. ref is the parameter ?node=, and is empty for the server itself.
type node struct{ ref, id, name string }

// nodesOf returns the server, followed by the other nodes that wanted accepts. A server that is locked or is not a manager
// cannot list the nodes, so the result then has only that server.
func nodesOf(ctx context.Context, c client.APIClient, wanted func(swarm.Node) bool) []node {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	info, err := c.Info(ctx, client.InfoOptions{})
	nodes := []node{{id: info.Info.Swarm.NodeID, name: info.Info.Name}}
	if err != nil || !info.Info.Swarm.ControlAvailable {
		return nodes
	}
	list, _ := c.NodeList(ctx, client.NodeListOptions{})
	for _, n := range list.Items {
		if n.ID != info.Info.Swarm.NodeID && wanted(n) {
			nodes = append(nodes, node{ref: n.ID, id: n.ID, name: cmp.Or(n.Description.Hostname, n.ID)})
		}
	}
	slices.SortFunc(nodes[1:], func(a, b node) int { return cmp.Compare(a.name, b.name) })
	return nodes
}

func (n node) missed(notes io.Writer, what string, err error) {
	_, _ = fmt.Fprintln(notes, apiclient.Printable(fmt.Sprintf("WARNING: cannot read the %s of %s: %v", what, n.name, err)))
}

// objectNames maps the IDs in audit records to names, for the objects that still exist and that the server lists in time.
func objectNames(ctx context.Context, c client.APIClient) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	names := map[string]string{}
	for _, kind := range []string{"services", "secrets", "configs", "nodes"} {
		var list []struct {
			ID          string
			Spec        struct{ Name string }
			Description struct{ Hostname string }
		}
		_ = apiclient.Get(ctx, c, "/"+kind, &list) // after an error, the table shows IDs
		for _, o := range list {
			names[o.ID] = cmp.Or(o.Description.Hostname, o.Spec.Name)
		}
	}
	return names
}
