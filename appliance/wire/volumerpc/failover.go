package volumerpc

import (
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/net/lease"
	"skep/store/object"
)

// These requests prepare the failover of a volume to a standby node. The lease makes the volume's present node stop
// its tasks when it is cut off (net/lease), and the standby pulls the tasks' images in advance.

// LeaseChange is a request to change a node's part in the lease of a volume.
type LeaseChange struct {
	// ID and Name are the volume's.
	ID, Name string
	// Was is the term of the lease that the node had in its last inventory, or empty. It guards against a late request:
	// the node takes new terms only in place of this one.
	Was string
	// Terms is nil to end the lease.
	Terms *lease.Terms `json:",omitzero"`
}

// SetLease implements [Nodes].
func (c *Client) SetLease(ctx context.Context, node string, change LeaseChange) error {
	_, err := c.do(ctx, node, request{Op: opSetLease, Lease: change})
	return err
}

// Fetch implements [Nodes].
func (c *Client) Fetch(ctx context.Context, node string, rev *object.Revision) error {
	_, err := c.do(ctx, node, request{Op: opFetch, Image: imageOf(rev)})
	return err
}

// PathKind is what a node has at a path. It is empty if the node cannot tell, as when a network share hangs.
type PathKind string

// The values of [PathKind].
const (
	PathMissing   PathKind = "nothing"
	PathFile      PathKind = "a file"
	PathDirectory PathKind = "a directory"
)

// Stat implements [Nodes].
func (c *Client) Stat(ctx context.Context, node, source string) (PathKind, error) {
	r, err := c.do(ctx, node, request{Op: opStat, Path: source})
	return r.PathKind, err
}

// imageOf returns a revision with only the fields that a pull needs. The others, such as environment variables, may
// be secret, and are sent only to nodes that run the service's tasks.
func imageOf(rev *object.Revision) *object.Revision {
	image := &object.Revision{Auth: rev.Auth}
	image.Service.Name = rev.Service.Name
	if spec := rev.Spec.ContainerSpec; spec != nil {
		image.Spec.ContainerSpec = &swarm.ContainerSpec{Image: spec.Image}
	}
	return image
}
