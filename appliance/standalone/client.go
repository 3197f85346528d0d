// Package standalone asks the managers to attach this node's standalone containers to swarm networks, and releases those
// attachments.
//
// The node chooses the ID of every attachment that it requests. It can therefore compare the leader's list of its
// attachments with those in use and release the rest, either at once or when a manager is reachable again. Stopping a
// container never waits for that.
//
// Unused attachments are released at startup and every five minutes. They are released by ID and never by container,
// because a delayed message could otherwise release the attachment of the container's next start. A container that
// its restart policy says should run waits for the managers indefinitely.
package standalone

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/exec/containers/netconf"
	"skep/net/endpoint"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/pace"
)

const (
	// attachTimeout is how long an attachment may take, with all retries until a leader
	// answers. The leader itself waits 20 s for addresses.
	attachTimeout = 25 * time.Second
	// minRetry is the pause before the first retry of a request. It doubles with each
	// retry, up to maxRetry.
	minRetry = 250 * time.Millisecond
	maxRetry = 30 * time.Second
	// maxAttachRetry replaces maxRetry for attachments, for which a container waits.
	maxAttachRetry = 2 * time.Second
	// requestTimeout is how long any other request may take.
	requestTimeout = 10 * time.Second
	// compareInterval is the time between two comparisons of the leader's list of
	// attachments with those in use.
	compareInterval = 5 * time.Minute
)

// Managers sends requests to the managers; membership.Membership implements it. The error is
// of the kind not found when the node is in no swarm, and unavailable when no manager
// answers.
type Managers interface {
	AttachStandalone(ctx context.Context, r *wire.AttachmentRequest) (*wire.AttachmentReply, error)
	ListStandalone(ctx context.Context) (*wire.AttachmentList, error)
	ReleaseStandalone(ctx context.Context, r *wire.AttachmentRelease) error
}

// Client attaches the standalone containers of this node.
type Client struct {
	managers Managers
	logger   *slog.Logger
	wake     chan struct{} // size 1

	mu sync.Mutex
	// held has the IDs of the attachments that are in use or being requested, by container.
	held map[string][]string // guarded by mu
	// released has the IDs of the attachments that the leader has to release.
	released map[string]bool // guarded by mu
}

var _ netconf.StandaloneAttachments = (*Client)(nil)

// NewClient returns a client without attachments.
func NewClient(managers Managers, logger *slog.Logger) *Client {
	return &Client{managers: managers, logger: logger, wake: make(chan struct{}, 1), held: map[string][]string{}, released: map[string]bool{}}
}

// Attach implements [netconf.StandaloneAttachments].
func (c *Client) Attach(ctx context.Context, r netconf.AttachmentRequest) (endpoint.Overlay, error) {
	q := &wire.AttachmentRequest{
		ID: ident.NewID(), ContainerID: r.ContainerID, Name: r.Name,
		Network: r.Network, Aliases: r.Aliases, Wanted: r.Wanted,
	}
	if err := q.Check(); err != nil {
		return endpoint.Overlay{}, err
	}
	c.mu.Lock()
	c.held[r.ContainerID] = append(c.held[r.ContainerID], q.ID)
	c.mu.Unlock()
	reply, err := c.attach(ctx, q)
	if err != nil {
		c.ReleaseOne(r.ContainerID, q.ID) // the answer may have been lost
		return endpoint.Overlay{}, err
	}
	return endpoint.Overlay{Network: reply.Network, Name: reply.NetworkName, Task: q.ID, Addresses: reply.Addresses, Aliases: r.Aliases}, nil
}

// attach sends a request until a leader answers it.
func (c *Client) attach(ctx context.Context, q *wire.AttachmentRequest) (reply *wire.AttachmentReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	backoff := pace.Backoff{First: minRetry, Max: maxAttachRetry}
	for {
		reply, err = c.managers.AttachStandalone(ctx, q)
		switch {
		case errdefs.IsUnavailable(err) && pace.Pause(ctx, backoff.Next()) == nil:
			continue
		case errdefs.IsNotFound(err):
			// The text is the same whether there is no swarm or no such network.
			err = errkind.Errorf(errdefs.ErrNotFound, "network %s not found", q.Network)
		}
		return reply, err
	}
}

// ReleaseOne implements [netconf.StandaloneAttachments].
func (c *Client) ReleaseOne(container, id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[container] = slices.DeleteFunc(c.held[container], func(have string) bool { return have == id })
	if len(c.held[container]) == 0 {
		delete(c.held, container)
	}
	c.released[id] = true
	pace.Signal(c.wake)
}

// Release implements [netconf.StandaloneAttachments].
func (c *Client) Release(container string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range c.held[container] {
		c.released[id] = true
		pace.Signal(c.wake)
	}
	delete(c.held, container)
}

// Retain implements [netconf.StandaloneAttachments].
func (c *Client) Retain(byContainer map[string][]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = map[string][]string{}
	for id, attachments := range byContainer {
		c.held[id] = slices.Clone(attachments)
	}
}

// due returns attachments that the leader has to release, as many as fit into a request.
func (c *Client) due() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := slices.Sorted(maps.Keys(c.released))
	return ids[:min(len(ids), wire.MaxAttachments)]
}

// unused returns which of the attachments that the leader knows are not in use here. An
// attachment counts as in use from before its request is sent.
func (c *Client) unused(known []string) (ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := map[string]bool{}
	for _, attachments := range c.held {
		for _, id := range attachments {
			used[id] = true
		}
	}
	for _, id := range known {
		if !used[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// forget removes attachments that the leader has released.
func (c *Client) forget(ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		delete(c.released, id)
	}
}
