package engine

import (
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
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// connectTimeout limits how long the connection to another node takes.
	connectTimeout = 5 * time.Second
	// replyTimeout limits how long another node takes to begin its reply.
	replyTimeout = 15 * time.Second
	// containerIDLength is the length of a container's full ID.
	containerIDLength = 64
)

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

// onItsNode returns a handler that calls h if the container or exec is on this
// node, and else forwards the request to its node. This node has already checked
// the caller's role.
func (a *API) onItsNode(pattern string, h handler) handler {
	locate := a.locateContainer
	switch {
	case isExec(pattern):
		locate = a.locateExec
	case pattern == inspectPattern:
		return func(w http.ResponseWriter, r *http.Request) error {
			if r.Header.Get(tasksHeader) != "" {
				return a.route(w, r, a.locateContainer, h, a.forward)
			}
			return a.route(w, r, a.locateByContainer, h, a.forward)
		}
	}
	forward := a.forward
	if becomesStream(pattern) {
		forward = a.forwardStream
	}
	return func(w http.ResponseWriter, r *http.Request) error { return a.route(w, r, locate, h, forward) }
}

// route calls here or there, depending on where the container is.
func (a *API) route(w http.ResponseWriter, r *http.Request, locate func(context.Context, string) (containerLocation, error),
	here handler, there func(http.ResponseWriter, *http.Request, containerLocation) error,
) error {
	if a.Connect == nil {
		return here(w, r)
	}
	p, err := locate(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	r.SetPathValue("id", p.ref)
	if p.node == nil {
		return here(w, r)
	}
	return there(w, r, p)
}

// logsOnItsNode serves a container's log. On another node it reads the log of the
// container's task, which can be read from any manager.
func (a *API) logsOnItsNode(w http.ResponseWriter, r *http.Request) error {
	read := func(w http.ResponseWriter, r *http.Request, p containerLocation) error {
		q, err := parseLogRequest(r)
		if err != nil {
			return err
		}
		s, err := a.Swarm.Replica()
		if err != nil {
			return err
		}
		return writeLog(w, r, q, hasTTY(s, p.task), withDetails(a.TaskLogs.TaskLogs(r.Context(), p.task, q.Query), ""))
	}
	return a.route(w, r, a.locateContainer, a.containerLogs, read)
}

// locateContainer finds a container by its ID or name, or by its task or service. If
// there is none, the location is this node, which then replies 404.
func (a *API) locateContainer(ctx context.Context, ref string) (containerLocation, error) {
	return a.findContainer(ctx, ref, true)
}

// locateByContainer accepts neither task IDs nor names of services; see [tasksHeader].
func (a *API) locateByContainer(ctx context.Context, ref string) (containerLocation, error) {
	return a.findContainer(ctx, ref, false)
}

// findContainer looks for a container on this node, then among the swarm's tasks.
// Full IDs come before names, and names before prefixes of IDs, which a service called db would match.
func (a *API) findContainer(ctx context.Context, ref string, wide bool) (containerLocation, error) {
	here := containerLocation{ref: ref}
	c, local := a.Containers.Inspect(ctx, ref, false)
	fullID := len(ref) == containerIDLength
	if local == nil && (c.ID == ref || !fullID && (!strings.HasPrefix(c.ID, ref) || c.Name == "/"+ref)) {
		return here, nil
	}
	s, err := a.Swarm.Replica()
	if err != nil {
		return here, nil //nolint:nilerr // Only managers can look on other nodes.
	}
	t, err := taskByName(s, ref, wide)
	if t == nil && !fullID && !errdefs.IsNotFound(local) {
		return here, nil
	}
	byName := t != nil
	if t == nil && err == nil {
		t, err = taskOfContainer(s, ref)
	}
	if err != nil || t == nil {
		return here, err
	}
	name := taskName(s, t)
	if c := t.Status.ContainerStatus; c != nil && c.ContainerID != "" {
		name = c.ContainerID
	}
	if byName && t.Status.State != swarm.TaskStateRunning && t.NodeID == a.Swarm.Info(ctx).NodeID {
		if _, gone := a.Containers.Inspect(ctx, name, false); errdefs.IsNotFound(gone) {
			return here, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s has no running task, and the container of its last one is gone; see docker service ps", ref)
		}
	}
	if t.NodeID == "" {
		return here, errkind.Errorf(errdefs.ErrUnavailable, "task %s has not been scheduled", t.ID)
	}
	p, err := a.locationOn(ctx, s, t.NodeID, name)
	p.task = t
	return p, err
}

// locationOn returns the location of ref on a node. It is an error if the node is
// down or was removed.
func (a *API) locationOn(ctx context.Context, s *store.Snapshot, node, ref string) (containerLocation, error) {
	if node == a.Swarm.Info(ctx).NodeID {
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

// taskOfContainer returns the task whose container has this name or this prefix
// of its ID, or nil.
func taskOfContainer(s *store.Snapshot, ref string) (found *object.Task, err error) {
	ref = strings.TrimPrefix(ref, "/")
	if t := taskWithFullName(s, ref); t != nil {
		return t, nil
	}
	for t := range s.TasksOfContainer(ref) {
		if found != nil {
			return nil, invalid("multiple IDs found with provided prefix: %s", ref)
		}
		found = t
	}
	return found, nil
}

// execName returns the ID of an exec for clients. In a task's container and in
// the pool it includes the node's ID, so that any manager can find an exec that
// another one created.
func (a *API) execName(ctx context.Context, ref, id string) string {
	if a.Connect == nil {
		return id
	}
	node := a.Swarm.Info(ctx).NodeID
	if node == "" || admin.Caller(ctx).Transport != poolTransport && a.checkTaskContainer(ctx, ref) != nil {
		return id
	}
	return node + "-" + id
}

func (a *API) locateExec(ctx context.Context, name string) (containerLocation, error) {
	node, id, ok := strings.Cut(name, "-")
	if !ok {
		return containerLocation{ref: name}, nil
	}
	if node == a.Swarm.Info(ctx).NodeID {
		return containerLocation{ref: id}, nil
	}
	s, err := a.Swarm.Replica()
	if err != nil {
		return containerLocation{ref: name}, nil //nolint:nilerr // Only managers can look on other nodes.
	}
	return a.locationOn(ctx, s, node, name)
}

// forward sends the request to another node, and that node's reply to the client.
func (a *API) forward(w http.ResponseWriter, r *http.Request, p containerLocation) error {
	resp, err := a.roundTrip(r, p)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	copyHeaders(w.Header(), resp.Header, "Content-Type", "X-Docker-Container-Path-Stat")
	w.WriteHeader(resp.StatusCode)
	out := &immediateWriter{w, http.NewResponseController(w).Flush}
	if err = out.flush(); err != nil {
		return err
	}
	_, err = io.Copy(out, resp.Body)
	return err
}

// roundTrip sends the request to another node.
func (a *API) roundTrip(r *http.Request, p containerLocation) (*http.Response, error) {
	body := r.Body
	if r.ContentLength == 0 {
		body = http.NoBody
	}
	req, err := a.request(r, p, body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = r.ContentLength
	transport := a.remote
	if p.poolPath != "" {
		// A stop or a prune replies when it is done.
		transport = newRemote(a.Connect)
		transport.ResponseHeaderTimeout = 0
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, a.connectError(r, p, err)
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

// immediateWriter flushes after each write.
type immediateWriter struct {
	w     io.Writer
	flush func() error
}

func (p *immediateWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if err == nil {
		err = p.flush()
	}
	return n, err
}

// request returns r as a request to another node.
func (a *API) request(r *http.Request, p containerLocation, body io.Reader) (*http.Request, error) {
	_, path, _ := strings.Cut(r.Pattern, " ")
	u := url.URL{
		Scheme: "http", Host: net.JoinHostPort(p.node.ID, "80"), RawQuery: r.URL.RawQuery,
		Path: "/v" + versionString(min(minorOf(r), peerVersion)) + strings.Replace(path, "{id}", p.ref, 1),
	}
	if p.poolPath != "" {
		u.Path = PoolPath + "/v" + versionString(minorOf(r)) + p.poolPath
	}
	req, err := http.NewRequestWithContext(r.Context(), r.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	copyHeaders(req.Header, r.Header, "Content-Type", "X-Registry-Auth", "X-Registry-Config")
	a.setCaller(r.Context(), req)
	return req, nil
}

// setCaller adds this manager and its client to a request, for the other node's
// audit log.
func (a *API) setCaller(ctx context.Context, req *http.Request) {
	caller := admin.Caller(ctx)
	req.Header.Set(managerHeader, a.Swarm.Info(ctx).NodeID)
	req.Header.Set(roleHeader, caller.Role.String())
	req.Header.Set(callerHeader, strings.Trim(strconv.QuoteToASCII(caller.LogValue().String()+" "+caller.Detail), `" `))
}

// newRemote makes a connection for each request, because nodes come and go.
func newRemote(connect func(context.Context, string) (net.Conn, error)) *http.Transport {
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

var errNoAnswer = errors.New("it does not answer")

func reach(ctx context.Context, connect func(context.Context, string) (net.Conn, error), node string) (net.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, errNoAnswer)
	defer cancel()
	return connect(ctx, node)
}

// connectError returns the client's error for a failed request to another node.
func (a *API) connectError(r *http.Request, p containerLocation, err error) error {
	if r.Context().Err() != nil {
		return context.Cause(r.Context())
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		err = errNoAnswer
	}
	return notAvailable(p.node, err)
}

func notAvailable(n *object.Node, err error) error {
	name := n.Description.Hostname
	if name == "" {
		name = n.ID
	}
	// The kind of err does not matter to the client.
	return errkind.Errorf(errdefs.ErrUnavailable, "node %s is not available: %v", name, err)
}
