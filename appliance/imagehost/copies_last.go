package imagehost

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/imagetag"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// LastCopiesPath is where the leader answers a [Departure].
const LastCopiesPath = "/images/last"

// leaveWait is how long a node that leaves waits for the leader. It often leaves because there is none.
const leaveWait = 2 * time.Second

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
	for _, n := range needsOf(s, c.Index, c.Planned) {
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

// CheckDeparture returns an error if the last copy of a needed image would go with a node; "" is this one. If the leader
// is out of reach, or too old to answer, the node may go.
func (c *Client) CheckDeparture(ctx context.Context, node string) error {
	wait, advice := 3*lookupWait, "Start the node and run 'skep pull IMAGE' on another node"
	if node == "" {
		wait, advice = leaveWait, "Run 'skep pull IMAGE' on another node"
	}
	last, err := callLeader[LastCopies](ctx, c.cfg, wait, LastCopiesPath, &Departure{Node: node})
	if err == nil && len(last.Images) > 0 {
		return errkind.Errorf(errdefs.ErrFailedPrecondition,
			"the node has the last copy of these images: %s. %s, or build them again and deploy. Use --force to continue and lose the images",
			strings.Join(last.Images, ", "), advice)
	}
	return nil
}
