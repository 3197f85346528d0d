package appliance

import (
	"cmp"
	"context"
	"net"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/remote"
	"skep/appliance/imagehost"
	"skep/appliance/logstream"
	"skep/appliance/nodeapi"
	"skep/appliance/wire/volumerpc"
	"skep/store"
)

// serveManagers serves a connection of a manager: images, volumes, network cards, the logs of tasks, and a
// part of the Engine API. The node opened the connection to the leading manager, where only
// managers may use it, so callers are not authenticated here.
func (n *node) serveManagers(ctx context.Context, conn net.Conn) error {
	mux := http.NewServeMux()
	mux.Handle(imagehost.SharePattern, imagehost.ShareHandler(n.member.Membership.NodeID, n.images.Store))
	mux.Handle(volumerpc.Pattern, volumerpc.Handler(n.workloads.VolumeHost))
	mux.Handle(nodeapi.AddressPattern, n.diagnosis.Addresses())
	n.workloads.Logs.Route(mux)
	mux.Handle("/", n.peers)
	return imagehost.ServeConn(ctx, conn, mux, n.logger)
}

// newPeers returns the part of the Engine API that managers may use on this node.
func (n *node) newPeers() (http.Handler, error) {
	mux, err := admin.NewMux(admin.MuxConfig{Routes: n.api.PeerRoutes(), Audit: n.audits.Main, Logger: n.logger.With("part", "peers")})
	if err != nil {
		return nil, err
	}
	versioned := n.api.Versioned(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		versioned.ServeHTTP(w, r.WithContext(admin.WithPrincipal(r.Context(), remote.FromManager(r))))
	}), nil
}

// newLogReader returns a reader of tasks' logs on all nodes.
func (n *node) newLogReader() *logstream.Reader {
	return logstream.NewReader(logstream.Config{
		NodeID:    n.member.Membership.NodeID,
		Local:     n.workloads.Tasks,
		Connect:   n.member.Membership.Connect,
		Directory: swarmDirectory(n.member.Membership.Replica),
	})
}

// swarmDirectory looks nodes and tasks up in this manager's replica, which may be behind.
type swarmDirectory func() (*store.Snapshot, error)

// Node implements [logstream.Directory].
func (d swarmDirectory) Node(id string) (name string, down bool) {
	s, err := d()
	if err != nil {
		return id, false
	}
	n, ok := s.Nodes.Get(id)
	if !ok {
		return id, true
	}
	return cmp.Or(n.Description.Hostname, id), n.Status.State == swarm.NodeStateDown
}

// HasTask implements [logstream.Directory].
func (d swarmDirectory) HasTask(id string) bool {
	s, err := d()
	if err != nil {
		return false
	}
	_, ok := s.Tasks.Get(id)
	return ok
}
