package poolapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// readTimeout is how long a node has for its part of a list.
	readTimeout = 15 * time.Second
	// maxReply limits a node's reply in JSON, in bytes.
	maxReply = 32 << 20
)

func nameOf(n *object.Node) string { return cmp.Or(n.Description.Hostname, n.ID) }

// IsDown reports whether the swarm takes a node for down.
func IsDown(n *object.Node) bool { return n.Status.State == swarm.NodeStateDown }

func checkUp(n *object.Node) error {
	if IsDown(n) {
		return errkind.Errorf(errdefs.ErrUnavailable, "node %s is not available: it is down", nameOf(n))
	}
	return nil
}

// NodesOf returns the nodes in the order of their names.
func NodesOf(s *store.Snapshot) []*object.Node {
	return slices.SortedStableFunc(s.Nodes.All(), func(a, b *object.Node) int { return cmp.Compare(nameOf(a), nameOf(b)) })
}

// nodes returns the node with this name or ID, or all nodes if ref is empty.
func (p *API) nodes(ref string) ([]*object.Node, error) {
	s, err := p.cfg.Swarm.Replica()
	if err != nil {
		return nil, err
	}
	if ref == "" {
		return NodesOf(s), nil
	}
	n, err := s.Nodes.Find(ref)
	if err != nil {
		return nil, err
	}
	return []*object.Node{n}, checkUp(n)
}

// request is a request to nodes.
type request struct {
	method, path string
	query        url.Values
	body         []byte // JSON
	auth         string // for the registry
}

// like returns a client's request without its body.
func like(r *http.Request) request {
	return request{method: r.Method, path: r.URL.Path, query: r.URL.Query(), auth: r.Header.Get("X-Registry-Auth")}
}

// open sends a request and returns the body of the reply.
func (p *API) open(ctx context.Context, n *object.Node, q request) (io.ReadCloser, error) {
	if err := checkUp(n); err != nil {
		return nil, err
	}
	u := url.URL{Path: q.path, RawQuery: q.query.Encode()}
	r, err := http.NewRequestWithContext(ctx, q.method, u.String(), bytes.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("X-Registry-Auth", q.auth)
	return p.cfg.Nodes.SendToPool(r, n)
}

// call sends a request and decodes the reply, unless reply is nil.
func (p *API) call(ctx context.Context, n *object.Node, q request, reply any) error {
	if q.method == http.MethodGet {
		var cancel context.CancelFunc
		late := errkind.Errorf(errdefs.ErrUnavailable, "node %s is not available: it does not respond", nameOf(n))
		ctx, cancel = context.WithTimeoutCause(ctx, readTimeout, late)
		defer cancel()
	}
	body, err := p.open(ctx, n, q)
	if err != nil {
		return err
	}
	defer body.Close()
	if reply == nil {
		return nil
	}
	d := json.NewDecoder(io.LimitReader(body, maxReply))
	d.UseNumber()
	if err = d.Decode(reply); err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "read reply of node %s: %v", nameOf(n), err)
	}
	return nil
}

// gather sends a request to the nodes.
func gather[T any](ctx context.Context, p *API, nodes []*object.Node, q request) []remote.Answer[T] {
	return remote.Each(nodes, func(n *object.Node) (reply T, err error) {
		err = p.call(ctx, n, q, &reply)
		return reply, err
	})
}

// broadcast sends a request to all nodes, and returns the replies. It fails if there is none, or
// if an available node has refused a change. So no single node can make a list fail.
func broadcast[T any](ctx context.Context, p *API, q request) ([]remote.Answer[T], error) {
	nodes, err := p.nodes("")
	if err != nil {
		return nil, err
	}
	return repliesOf(gather[T](ctx, p, nodes, q), q)
}

func repliesOf[T any](answers []remote.Answer[T], q request) (replies []remote.Answer[T], err error) {
	for _, a := range answers {
		switch {
		case a.Err == nil:
			replies = append(replies, a)
		case errdefs.IsUnavailable(a.Err):
			err = cmp.Or(err, a.Err)
		case q.method == http.MethodGet:
			err = a.Err
		default:
			return nil, onNode(a.Node, a.Err)
		}
	}
	if len(replies) > 0 {
		return replies, nil
	}
	return nil, err
}

// onNode adds the node to its error.
func onNode(n *object.Node, err error) error {
	if err == nil || errdefs.IsUnavailable(err) {
		return err
	}
	return fmt.Errorf("%w (node %s)", err, nameOf(n))
}

// Host is a node with its inventory. It is healthy if it has no error.
type Host = remote.Answer[Inventory]

// survey returns the inventories of the nodes. See serveInventory for the query.
func (p *API) survey(ctx context.Context, nodes []*object.Node, query url.Values) []Host {
	hosts := gather[Inventory](ctx, p, nodes, request{method: http.MethodGet, path: inventoryPath, query: query})
	for _, h := range hosts {
		if h.Err == nil && query.Get("container") == "" {
			p.seen.noteInventory(h)
		}
	}
	return hosts
}

// surveyContainers returns inventories with only the containers that have ref as their name or
// as a prefix of their ID.
func (p *API) surveyContainers(ctx context.Context, nodes []*object.Node, ref string) []Host {
	return p.survey(ctx, nodes, url.Values{"container": {ref}})
}

// SurveyNode returns the inventory of one node, with only its containers.
func (p *API) SurveyNode(ctx context.Context, n *object.Node) Host {
	return p.surveyContainers(ctx, []*object.Node{n}, "")[0]
}

// Keep returns a new list with the elements that match.
func Keep[T any](all []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !match(x) })
}
