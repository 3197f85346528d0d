package remote

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// Client sends requests to other nodes.
type Client struct {
	swarm     swarmstate.Membership
	connect   func(ctx context.Context, node string) (net.Conn, error)
	transport *http.Transport
}

// NewClient returns a client that opens its connections with connect. If that is nil, other
// nodes are not reachable.
func NewClient(member swarmstate.Membership, connect func(ctx context.Context, node string) (net.Conn, error)) *Client {
	return &Client{swarm: member, connect: connect, transport: newTransport(connect)}
}

// OnNode returns a handler that calls h, or forwards the request to the node in
// its query.
func (cl *Client) OnNode(h httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ref := httpapi.Param(r, "node")
		if ref == "" {
			return h(w, r)
		}
		s, err := cl.swarm.Replica()
		if err != nil {
			return err
		}
		n, err := s.Nodes.Find(ref)
		if err != nil {
			return err
		}
		p, err := cl.locationOn(r.Context(), s, n.ID, "")
		if err != nil {
			return err
		}
		if p.node == nil {
			return h(w, r)
		}
		return cl.forward(w, r, p)
	}
}

const (
	// ConnectTimeout limits how long the connection to another node takes.
	ConnectTimeout = 5 * time.Second
	// replyTimeout limits how long another node takes to begin its reply.
	replyTimeout = 15 * time.Second
	// containerIDLength is the length of a container's full ID.
	containerIDLength = 64
)

// PeerVersion is the highest API version of requests to other nodes: every release serves it.
const PeerVersion = 51

// poolVersion is the highest API version of the pool's requests: the last release serves it.
const poolVersion = 56

// These headers name the manager and its client, for the other node's audit log.
const (
	managerHeader = "Skep-Manager"
	callerHeader  = "Skep-Caller"
	// roleHeader has the role that the client has in the pool.
	roleHeader = "Skep-Role"
)

// containerLocation is where a container or an exec is.
type containerLocation struct {
	// ref is its name or ID on that node.
	ref string
	// node is nil for this node.
	node *object.Node
	// task is the container's task. It is nil on this node.
	task *object.Task
	// poolPath is the path of a request of the pool, and else empty.
	poolPath string
}

// CanConnect reports whether this node can connect to others.
func (cl *Client) CanConnect() bool { return cl.connect != nil }

// locationOn returns the location of ref on a node. It is an error if the node is
// down or was removed.
func (cl *Client) locationOn(ctx context.Context, s *store.Snapshot, node, ref string) (containerLocation, error) {
	if node == cl.swarm.Info(ctx).NodeID {
		return containerLocation{ref: ref}, nil
	}
	n, ok := s.Nodes.Get(node)
	switch {
	case !ok:
		return containerLocation{}, errkind.Errorf(errdefs.ErrUnavailable, "node %s is not available: it is not part of the swarm any more", node)
	case n.Status.State == swarm.NodeStateDown:
		return containerLocation{}, notAvailable(n, errors.New("it is down"))
	}
	return containerLocation{ref: ref, node: n}, nil
}

// forward sends the request to another node, and that node's reply to the client.
func (cl *Client) forward(w http.ResponseWriter, r *http.Request, p containerLocation) error {
	resp, err := cl.roundTrip(r, p)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	copyHeaders(w.Header(), resp.Header, "Content-Type", "X-Docker-Container-Path-Stat")
	w.WriteHeader(resp.StatusCode)
	flush := http.NewResponseController(w).Flush
	if err = flush(); err != nil {
		return err
	}
	_, err = io.Copy(httpapi.Flushing(w, flush), resp.Body)
	return err
}

// roundTrip sends the request to another node.
func (cl *Client) roundTrip(r *http.Request, p containerLocation) (*http.Response, error) {
	req, err := cl.request(r, p, admin.BodyToForward(r))
	if err != nil {
		return nil, err
	}
	req.ContentLength = r.ContentLength
	transport := cl.transport
	if p.poolPath != "" {
		// A stop or a prune replies when it is done.
		transport = newTransport(cl.connect)
		transport.ResponseHeaderTimeout = 0
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, cl.connectError(r, p, err)
	}
	return resp, nil
}

func copyHeaders(to, from http.Header, keys ...string) {
	for _, key := range keys {
		if v := from.Get(key); v != "" {
			to.Set(key, v)
		}
	}
}

// request returns r as a request to another node.
func (cl *Client) request(r *http.Request, p containerLocation, body io.Reader) (*http.Request, error) {
	_, path, _ := strings.Cut(r.Pattern, " ")
	u := url.URL{
		Scheme: "http", Host: net.JoinHostPort(p.node.ID, "80"), RawQuery: r.URL.RawQuery,
		Path: "/v" + httpapi.VersionString(min(httpapi.Minor(r), PeerVersion)) + strings.Replace(path, "{id}", p.ref, 1),
	}
	if p.poolPath != "" {
		u.Path = PoolPath + "/v" + httpapi.VersionString(min(httpapi.Minor(r), poolVersion)) + p.poolPath
	}
	req, err := http.NewRequestWithContext(r.Context(), r.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	copyHeaders(req.Header, r.Header, "Content-Type", "X-Registry-Auth", "X-Registry-Config")
	cl.setCaller(r.Context(), req)
	return req, nil
}

// setCaller adds this manager and its client to a request, for the other node's
// audit log, and the form of exec IDs that the managers need.
func (cl *Client) setCaller(ctx context.Context, req *http.Request) {
	caller := admin.Caller(ctx)
	req.Header.Set(managerHeader, cl.swarm.Info(ctx).NodeID)
	req.Header.Set(roleHeader, caller.Role.String())
	req.Header.Set(callerHeader, strings.Trim(strconv.QuoteToASCII(caller.LogValue().String()+" "+caller.Detail), `" `))
	req.Header.Set(plainExecHeader, "1")
}

// newTransport makes a connection for each request, because nodes come and go.
func newTransport(connect func(context.Context, string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			node, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			return reach(ctx, connect, node)
		},
		DisableCompression:    true,
		DisableKeepAlives:     true,
		ResponseHeaderTimeout: replyTimeout,
	}
}

// ErrNoAnswer is the reason for a node that did not reply in time.
var ErrNoAnswer = errors.New("it does not respond")

func reach(ctx context.Context, connect func(context.Context, string) (net.Conn, error), node string) (net.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, ConnectTimeout, ErrNoAnswer)
	defer cancel()
	return connect(ctx, node)
}

// connectError returns the client's error for a failed request to another node.
func (cl *Client) connectError(r *http.Request, p containerLocation, err error) error {
	if r.Context().Err() != nil {
		return context.Cause(r.Context())
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		err = ErrNoAnswer
	}
	return notAvailable(p.node, err)
}

func notAvailable(n *object.Node, err error) error {
	name := cmp.Or(n.Description.Hostname, n.ID)
	// The kind of err does not matter to the client.
	return errkind.Errorf(errdefs.ErrUnavailable, "node %s is not available: %v", name, err)
}
