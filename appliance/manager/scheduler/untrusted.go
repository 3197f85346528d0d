package scheduler

// Managers do not have the trust rules of nodes. They learn of them from rejected tasks, and then
// prefer other nodes for the same image, also in later revisions and in other services.

import (
	"maps"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// distrust is how long a node is avoided for an image that it has refused. Its rules may change.
const distrust = time.Hour

// imageOf returns the image of a revision, and its repository.
func imageOf(rev *object.Revision) (image, repository string) {
	c := rev.Spec.ContainerSpec
	if c == nil {
		return "", ""
	}
	if named, err := reference.ParseNormalizedNamed(c.Image); err == nil {
		return c.Image, named.Name()
	}
	return c.Image, c.Image
}

// noteTrust records that a task's node has refused its image, or has run it.
func (m *mirror) noteTrust(t *object.Task, now time.Time) {
	n, at := m.nodes[t.NodeID], time.Unix(0, t.AppliedAt)
	refused := t.Reason == object.ReasonUntrustedImage || t.Reason == object.ReasonUntrustedName
	switch {
	case n == nil:
	case failed(t) && refused && now.Sub(at) < distrust:
		d := m.demand(groupOf(t))
		if n.untrusted == nil {
			n.untrusted = map[string]time.Time{}
		}
		maps.DeleteFunc(n.untrusted, func(_ string, at time.Time) bool { return now.Sub(at) >= distrust })
		n.untrusted[d.image] = at
		if t.Reason == object.ReasonUntrustedName {
			n.untrusted[d.repository] = at
		}
	case len(n.untrusted) > 0 && t.Status.State == swarm.TaskStateRunning:
		d := m.demand(groupOf(t))
		for _, name := range []string{d.image, d.repository} {
			if n.untrusted[name].UnixNano() < t.RunningSince {
				delete(n.untrusted, name)
			}
		}
	}
}

// avoidance returns the failures of a group on the node. A refusal of its image counts as many.
func (n *candidateNode) avoidance(g group, d *demand, now time.Time) int {
	count := n.failed(g, now)
	if len(n.untrusted) > 0 && (now.Sub(n.untrusted[d.image]) < distrust || now.Sub(n.untrusted[d.repository]) < distrust) {
		count += flaky
	}
	if d.mayLackPaths != nil && d.mayLackPaths(n.node) {
		count += unprovenPaths
	}
	return count
}
