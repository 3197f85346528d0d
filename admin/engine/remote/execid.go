package remote

import (
	"context"
	"net/http"
	"strings"

	"skep/admin"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

// A client may create an exec through one manager and start it through another, so the ID has to
// name the node. It must also have Docker's form, which tools check. It therefore ends with
// [swarmstate.NodeTag]. Versions below plainExecFormat know only the form <node>-<id>.
const (
	plainExecFormat object.Format = 5
	// plainExecHeader tells a node that all managers can find an exec by its plain ID.
	plainExecHeader = "Skep-Plain-Exec-Ids"
)

// ExecName returns the ID of an exec in the container ref, for the client of r.
func (l *Locator) ExecName(r *http.Request, ref, id string) string {
	if !l.Nodes.CanConnect() {
		return id
	}
	ctx := r.Context()
	node := l.Swarm.Info(ctx).NodeID
	if node == "" || strings.HasSuffix(id, swarmstate.NodeTag(node)) && l.managersFindPlainExecs(r) {
		return id
	}
	if reachable := ViaPool(ctx) || l.CheckTaskContainer(ctx, ref) == nil; !reachable {
		return id
	}
	return node + "-" + id
}

func (l *Locator) managersFindPlainExecs(r *http.Request) bool {
	if ctx := r.Context(); ViaPool(ctx) || admin.Caller(ctx).Transport == swarmTransport {
		return r.Header.Get(plainExecHeader) != ""
	}
	return !l.Nodes.hasEarlierManager(r.Context())
}

// hasEarlierManager reports whether this node knows of a manager below plainExecFormat. A worker knows of none.
func (cl *Client) hasEarlierManager(ctx context.Context) bool {
	s, err := cl.swarm.Replica()
	if err != nil {
		return false
	}
	self := cl.swarm.Info(ctx).NodeID
	for n := range s.Managers() {
		if n.ID != self && object.FormatOf(&n.Description) < plainExecFormat {
			return true
		}
	}
	return false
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
	self, here := l.Swarm.Info(ctx).NodeID, containerLocation{ref: name}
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
