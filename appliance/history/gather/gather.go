// Package gather asks the nodes of a swarm for their part of the history. A node that cannot respond does not
// fail the request: the result has a gap for it, with the reason.
package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// timeout limits the wait for one node, and parallel is how many are asked at once.
	timeout  = 5 * time.Second
	parallel = 64
	// maxNodes limits the nodes of one request, and so its time and memory.
	maxNodes = 4 * parallel
)

// ErrDisabled is the error of a node whose node file turns the history off. Its status code tells a manager so.
var ErrDisabled = errkind.Errorf(errdefs.ErrNotImplemented, "the history is turned off in the node file")

// Swarm has what is needed to reach the nodes.
type Swarm struct {
	// Replica returns a manager's copy of the state, and an error on other nodes.
	Replica func() (*store.Snapshot, error)
	// ID and Name return those of this node.
	ID, Name func() string
	Client   *remote.Client
}

// Node is a node that can be asked.
type Node struct {
	ID, Name string
	// Joined is zero for a node that replies only for itself.
	Joined  time.Time
	Manager bool

	isSelf, isDown bool
}

// Nodes returns the node with the name or ID ref, or all nodes if ref is empty. A node that is not a manager returns
// only itself, and its name as onlyNode.
func (s Swarm) Nodes(ref string) (nodes []Node, onlyNode string, err error) {
	snap, err := s.Replica()
	if err != nil {
		if ref != "" && ref != s.Name() && ref != s.ID() {
			return nil, "", err
		}
		return []Node{{ID: s.ID(), Name: s.Name(), isSelf: true}}, s.Name(), nil
	}
	if ref != "" {
		n, err := find(snap, ref)
		if err != nil {
			return nil, "", err
		}
		return []Node{s.nodeOf(n)}, "", nil
	}
	if snap.Nodes.Len() > maxNodes {
		return nil, "", httpapi.Invalid("cannot show the history of more than %d nodes at once: specify one node", maxNodes)
	}
	for n := range snap.Nodes.All() {
		// The entry that a machine has left behind would be a gap under the name of a node that responds.
		node := s.nodeOf(n)
		if current, err := find(snap, node.Name); !node.isDown || err != nil || current.ID == n.ID {
			nodes = append(nodes, node)
		}
	}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return nodes, "", nil
}

// find looks a node up. Series and events have only its name, and a machine that joins again leaves an entry with that
// name behind. The newest entry is the machine with the files.
func find(snap *store.Snapshot, ref string) (*object.Node, error) {
	found, err := snap.Nodes.Find(ref)
	if err == nil {
		return found, nil
	}
	for n := range snap.Nodes.All() {
		if n.Description.Hostname == ref && (found == nil || n.CreatedAt.After(found.CreatedAt)) {
			found = n
		}
	}
	if found == nil {
		return nil, err
	}
	return found, nil
}

func (s Swarm) nodeOf(n *object.Node) Node {
	return Node{
		ID: n.ID, Name: cmp.Or(n.Description.Hostname, n.ID), Joined: n.CreatedAt, Manager: n.Spec.Role == swarm.NodeRoleManager,
		isSelf: n.ID == s.ID(), isDown: n.Status.State == swarm.NodeStateDown,
	}
}

// Request is what each node is asked.
type Request[T any] struct {
	// Since and Until are the period that a gap covers.
	Since, Until time.Time
	// Path and Params make the request to other nodes. MaxReply limits their replies, in bytes.
	Path     string
	Params   url.Values
	MaxReply int64
	// Own returns this node's reply.
	Own func(context.Context) (T, error)
}

// Reply is one node's reply.
type Reply[T any] struct {
	Node  Node
	Value T
}

// Ask returns the replies of the nodes, in their order, and a gap for each node that has not replied.
func Ask[T any](ctx context.Context, s Swarm, nodes []Node, req Request[T]) (replies []Reply[T], gaps []api.HistoryGap) {
	values := make([]T, len(nodes))
	errs := make([]error, len(nodes))
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, n := range nodes {
		g.Go(func() error {
			values[i], errs[i] = askOne(ctx, s, n, req)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	for i, n := range nodes {
		if errs[i] == nil {
			replies = append(replies, Reply[T]{n, values[i]})
			continue
		}
		gap := api.HistoryGap{Node: n.Name, Since: req.Since, Until: req.Until}
		gap.Reason, gap.Text = explain(errs[i])
		if n.Joined.After(gap.Since) {
			gap.Since = n.Joined
		}
		if gap.Since.Before(gap.Until) {
			gaps = append(gaps, gap)
		}
	}
	return replies, gaps
}

var errDown = errors.New("the node is down, so its history cannot be read")

func askOne[T any](ctx context.Context, s Swarm, n Node, req Request[T]) (none T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if n.isDown && !n.isSelf {
		return none, errDown
	}
	if !n.isSelf {
		return remote.Query[T](ctx, s.Client, n.ID, req.Path, req.Params, req.MaxReply)
	}
	// A read from a disk that hangs cannot be interrupted, and must not hide the other nodes.
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := req.Own(ctx)
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func explain(err error) (api.GapReason, string) {
	refusal, _ := errors.AsType[remote.ReplyError](err)
	switch {
	case errors.Is(err, errDown):
		return api.GapDown, errDown.Error()
	case errors.Is(err, ErrDisabled), refusal.Status == http.StatusNotImplemented:
		return api.GapDisabled, ErrDisabled.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, remote.ErrNoAnswer):
		return api.GapNoResponse, fmt.Sprintf("the node did not respond within %s", timeout)
	case refusal.Status != 0:
		return api.GapNoResponse, "the node responded with an error: " + refusal.Message
	}
	return api.GapNoResponse, "the node cannot be reached, or the swarm has no leader through which to reach it"
}
