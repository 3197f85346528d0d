package remote

import (
	"context"
	"net/http"
	"strings"

	"skep/admin/engine/swarmstate"
	"skep/store"
)

// A client may create an exec through one manager and start it through another, so the ID has to
// name the node. It must also have Docker's form, which tools check. It therefore ends with
// [swarmstate.NodeTag], a hash of the node's ID; this is the "plain" form.

// plainExecHeader tells a node of 1.2.0 that all managers can find an exec by its plain ID.
const plainExecHeader = "Skep-Plain-Exec-Ids"

// ExecName returns the ID to give to the client of r for the new exec id in the container ref: id itself, or
// <node>-<id> if id has no tag, and another manager may need to find the exec.
func (l *Locator) ExecName(r *http.Request, ref, id string) string {
	if !l.Nodes.CanConnect() {
		return id
	}
	ctx := r.Context()
	node := l.Swarm.Info(ctx).NodeID
	if node == "" { // this node is in no swarm
		return id
	}
	if strings.HasSuffix(id, swarmstate.NodeTag(node)) {
		return id
	}
	// Other managers reach only the containers of tasks, except through the pool. No other exec needs the prefix.
	if reachable := ViaPool(ctx) || l.CheckTaskContainer(ctx, ref) == nil; !reachable {
		return id
	}
	return node + "-" + id
}

// NodeOfExec returns the ID of the node that an exec's ID names, in either form, or "".
func NodeOfExec(s *store.Snapshot, name string) string {
	if node, _, ok := strings.Cut(name, "-"); ok {
		return node
	}
	for n := range s.Nodes.All() {
		if strings.HasSuffix(name, swarmstate.NodeTag(n.ID)) {
			return n.ID
		}
	}
	return ""
}

// locateExec finds an exec. If its ID names no other node, the location is this node, which may reply 404.
func (l *Locator) locateExec(ctx context.Context, name string) (containerLocation, error) {
	self := l.Swarm.Info(ctx).NodeID
	here := containerLocation{ref: name}
	if id, ok := strings.CutPrefix(name, self+"-"); ok {
		return containerLocation{ref: id}, nil
	}
	s, err := l.Swarm.Replica()
	if err != nil {
		return here, nil //nolint:nilerr // Only managers can look on other nodes.
	}
	node := NodeOfExec(s, name)
	if node == "" {
		return here, nil
	}
	return l.Nodes.locationOn(ctx, s, node, name)
}
