package imagehost

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/exec/images"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// LastCopiesPath is where the leader answers a [Departure].
const LastCopiesPath = "/images/last"

// leaveWait is how long a node that leaves waits for the leader. It often leaves because there is none.
const leaveWait = 2 * time.Second

// maxNamed limits the images in the refusal of a node without a leader.
const maxNamed = 5

// Departure asks the leader which images would be lost with a node. An empty Node is the one that asks.
type Departure struct{ Node string }

// LastCopies is the answer. Each image is followed by its service.
type LastCopies struct{ Images []string }

// Resolver finds an image on the reachable nodes or in its registry.
type Resolver func(ctx context.Context, ref string, auth *registry.AuthConfig) (imagetag.Resolution, error)

// LastCopiesOn returns the images of services that a worker has, and neither another reachable node nor a registry.
func (c *Copier) LastCopiesOn(ctx context.Context, s *store.Snapshot, node string, resolve Resolver) *LastCopies {
	last := &LastCopies{}
	// A manager is refused for its role. One from before a restore must not be started again, so its images are gone.
	if n, ok := s.Nodes.Get(node); !ok || n.Spec.Role == swarm.NodeRoleManager || object.NodeReasonOf(n.Status) == object.NodeNotRestored {
		return last
	}
	ctx, cancel := context.WithTimeout(ctx, 2*lookupWait)
	defer cancel()
	for _, n := range needsOf(s, c.Index) {
		isLast := slices.Equal(n.held.nodes, []string{node}) && !n.held.inRegistry
		if len(n.held.nodes) == 0 && c.had(s, node, n) {
			_, err := resolve(ctx, n.image, n.auth)
			isLast = err != nil
		}
		if isLast {
			last.Images = append(last.Images, n.String())
		}
	}
	return last
}

// had reports whether a node that is down had an image. A leader that was elected later knows only its tasks.
func (c *Copier) had(s *store.Snapshot, node string, n need) bool {
	for t := range s.Tasks.By(store.ByNode, node) {
		rev := s.Revision(t.ServiceID, t.SpecVersion)
		if hasRun(t) && rev != nil && rev.Spec.ContainerSpec != nil && rev.Spec.ContainerSpec.Image == n.image {
			return true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.lastSeen[n.image], node)
}

// CheckRemoval returns an error if the last copy of a needed image would go with another node.
func (c *Client) CheckRemoval(ctx context.Context, node string) error {
	// Without a leader the removal fails anyway, and one of an earlier version cannot answer.
	last, _ := c.lastCopies(ctx, node, 3*lookupWait)
	return refuseLoss(last, "Start the node and run skep pull IMAGE on another, or build them again and deploy")
}

// CheckLeave returns an error if the last copy of a needed image may go with this worker, which has the images held.
func (c *Client) CheckLeave(ctx context.Context, state swarm.LocalNodeState, held []images.SharedImage) error {
	last, err := c.lastCopies(ctx, "", leaveWait)
	switch {
	case err == nil:
		return refuseLoss(last, "Run skep pull IMAGE on another node")
	case errdefs.IsNotFound(err): // there is no swarm, or its leader is of an earlier version
		return nil
	case state == swarm.LocalNodeStateError: // the swarm refuses the node, so it has lost the images already
		return nil
	}
	// Only the leader knows which images are needed, and which other nodes have them.
	names := inNoRegistry(held)
	if len(names) == 0 {
		return nil
	}
	if len(names) > maxNamed {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "no leader answers, and the node may have the last copy of these images: %s. "+
		"Try again when it reaches a leader. With --force it leaves now, and the images stay on its disk", strings.Join(names, ", "))
}

func (c *Client) lastCopies(ctx context.Context, node string, wait time.Duration) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var last *LastCopies
	err = c.withLeader(func(leader wire.Peer) (err error) {
		last, err = control.Call[Departure, LastCopies](ctx, c.cfg.Dialer, leader, LastCopiesPath, &Departure{Node: node})
		return err
	})
	if err != nil {
		return nil, err
	}
	return last.Images, nil
}

func refuseLoss(names []string, advice string) error {
	if len(names) == 0 {
		return nil
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition,
		"the node has the last copy of these images: %s. %s. --force gives the images up", strings.Join(names, ", "), advice)
}

// inNoRegistry names the images that were neither pulled nor pushed, those with a tag first.
func inNoRegistry(held []images.SharedImage) []string {
	var tags, digests []string
	for _, i := range held {
		isReplaceable := func(tag string) bool {
			return imagetag.Parse(i.Target.Annotations[tag]).Registry || strings.HasPrefix(tag, images.HelloName+":")
		}
		switch {
		case i.Target.Annotations[imagetag.InRegistry] != "", slices.ContainsFunc(i.Names, isReplaceable):
		case len(i.Names) > 0:
			tags = append(tags, strings.TrimPrefix(i.Names[0], "docker.io/library/"))
		default:
			digests = append(digests, i.Target.Digest.String())
		}
	}
	slices.Sort(tags)
	return append(tags, digests...)
}
