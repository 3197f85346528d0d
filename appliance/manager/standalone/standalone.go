// Package standalone attaches standalone containers to the swarm's networks. It serves the
// requests that their nodes send to the leader.
//
// The package creates an [object.StandaloneAttachment]; the allocator gives it addresses,
// and nodes are sent it like the endpoint of a task. A node can create, list and release
// only its own attachments. All state is in the store, so a new leader continues where the
// last one stopped.
//
// A request returns when the allocator has given addresses: after 20 s at most, or 3 s
// after the allocator reported why there are none.
package standalone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// addressWait is the timeout for the addresses of an attachment, the same as Docker's.
	addressWait = 20 * time.Second
	// problemWait is how long it waits after the allocator reported a problem: an address may
	// become free just then.
	problemWait = 3 * time.Second
	// tries is how often a write is tried when it conflicts with others.
	tries = 10
)

// Attachments manages the attachments of all nodes.
type Attachments struct {
	store store.Proposer
	log   *slog.Logger
}

// New returns the attachments of a store.
func New(s store.Proposer, log *slog.Logger) *Attachments { return &Attachments{store: s, log: log} }

// Attach attaches a container of a node to a network. It returns when the attachment has
// addresses. If it gets none, it is removed again and the error gives the reason.
func (g *Attachments) Attach(ctx context.Context, node string, r *wire.AttachmentRequest) (*wire.AttachmentReply, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	n, err := network(g.store.Snapshot(), r.Network)
	if err != nil {
		return nil, err
	}
	if err = g.create(ctx, node, r); err != nil {
		return nil, err
	}
	addressed, err := g.await(ctx, r.ID)
	if err != nil {
		if err := g.Release(context.WithoutCancel(ctx), node, &wire.AttachmentRelease{IDs: []string{r.ID}}); err != nil {
			g.log.WarnContext(ctx, "could not remove an attachment without addresses", "node", node, "network", n.ID, "err", err)
		}
		return nil, err
	}
	return &wire.AttachmentReply{Network: n.ID, NetworkName: n.Spec.Name, Addresses: addressed.Network.Addresses}, nil
}

// network finds an attachable network by its ID, name or prefix of the ID.
func network(snap *store.Snapshot, ref string) (*object.Network, error) {
	n, err := snap.Networks.Find(ref)
	byID := err == nil && n.ID == ref
	for named := range snap.Networks.By(store.ByName, ref) {
		if !byID && !named.PendingDelete { // a removed network may have the same name
			n, err = named, nil
		}
	}
	if errdefs.IsNotFound(err) || err == nil && n.PendingDelete {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", ref)
	}
	if err != nil {
		return nil, err
	}
	if !n.Spec.Attachable || n.Spec.Ingress {
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "network %s not manually attachable", ref)
	}
	return n, nil
}

// create stores the attachment, unless an earlier request of the node did so.
func (g *Attachments) create(ctx context.Context, node string, r *wire.AttachmentRequest) error {
	for range tries {
		snap := g.store.Snapshot()
		if old, ok := snap.StandaloneAttachments.Get(r.ID); ok {
			if old.NodeID != node {
				return errkind.Errorf(errdefs.ErrPermissionDenied, "network attachment %s does not belong to node %s", r.ID, node)
			}
			return nil
		}
		if count(snap, node) >= wire.MaxAttachments {
			return errkind.Errorf(errdefs.ErrResourceExhausted, "node %s has %d containers on networks of the swarm, which is the limit", node, wire.MaxAttachments)
		}
		n, err := network(snap, r.Network)
		if err != nil {
			return err
		}
		tx := store.Begin(snap)
		tx.There(n)
		tx.Create(&object.StandaloneAttachment{
			ID: r.ID, NodeID: node, ContainerID: r.ContainerID, Name: r.Name, Wanted: r.Wanted,
			Network: object.TaskNetwork{ID: n.ID, Aliases: r.Aliases},
		})
		_, err = g.store.Propose(ctx, tx)
		if errors.Is(err, store.ErrSequence) || errdefs.IsAlreadyExists(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("attach to network %s: %w", n.Spec.Name, err)
		}
		return nil
	}
	return errkind.Errorf(errdefs.ErrUnavailable, "the network attachment conflicts with concurrent changes; try again")
}

func count(snap *store.Snapshot, node string) (n int) {
	for range snap.StandaloneAttachments.By(store.ByNode, node) {
		n++
	}
	return n
}

// await waits until the attachment has addresses.
func (g *Attachments) await(ctx context.Context, id string) (*object.StandaloneAttachment, error) {
	ctx, cancel := context.WithTimeout(ctx, addressWait)
	defer cancel()
	var why string
	var late <-chan time.Time
	for after := uint64(0); ; {
		ch := g.store.Since(after)
		after = ch.Snapshot.Index
		attachment, ok := ch.Snapshot.StandaloneAttachments.Get(id)
		switch {
		case !ok:
			return nil, attaching("the network or the node was removed")
		case len(attachment.Network.Addresses) > 0:
			return attachment, nil
		}
		if why = attachment.Problem; why != "" && late == nil {
			t := time.NewTimer(problemWait)
			defer t.Stop()
			late = t.C
		}
		select {
		case <-ch.Changed:
		case <-late:
			return nil, attaching(why)
		case <-ctx.Done():
			if why == "" {
				why = context.Cause(ctx).Error()
			}
			return nil, attaching(why)
		}
	}
}

// attaching returns an error with Docker's text.
func attaching(why string) error {
	return errkind.Errorf(errdefs.ErrResourceExhausted, "attaching to network failed, make sure your network options are correct and check manager logs: %s", why)
}

// List returns the attachments of a node.
func (g *Attachments) List(node string) *wire.AttachmentList {
	var ids []string
	for attachment := range g.store.Snapshot().StandaloneAttachments.By(store.ByNode, node) {
		ids = append(ids, attachment.ID)
	}
	return &wire.AttachmentList{IDs: ids}
}

// Release removes attachments of a node. Unknown IDs are ignored.
func (g *Attachments) Release(ctx context.Context, node string, r *wire.AttachmentRelease) error {
	if err := r.Check(); err != nil {
		return err
	}
	for _, ids := range slices.Collect(slices.Chunk(r.IDs, 256)) {
		if err := g.release(ctx, node, ids); err != nil {
			return err
		}
	}
	return nil
}

func (g *Attachments) release(ctx context.Context, node string, ids []string) error {
	for range tries {
		snap := g.store.Snapshot()
		tx := store.Begin(snap)
		for _, id := range ids {
			if attachment, ok := snap.StandaloneAttachments.Get(id); ok && attachment.NodeID == node {
				tx.Delete(attachment)
			}
		}
		if tx.Empty() {
			return nil
		}
		_, err := g.store.Propose(ctx, tx)
		if errors.Is(err, store.ErrSequence) {
			continue // the object was changed meanwhile
		}
		if err != nil {
			return fmt.Errorf("release attachments: %w", err)
		}
		return nil
	}
	return errkind.Errorf(errdefs.ErrUnavailable, "the network attachments conflict with concurrent changes; try again")
}
