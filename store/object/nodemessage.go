package object

import (
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// NodeReason says why a node is not ready, if code tells that case from others. Its value is the
// sentence in the node's status, which released versions compare, so it is a format.
type NodeReason string

const (
	// NodeAwaited is that of a node without a session since the swarm had no leader, as after a power cut.
	NodeAwaited NodeReason = "the swarm has started again, and waits for it"
	// NodeLate takes its place when the node is down.
	NodeLate NodeReason = "it has not come back since the swarm started again"
	// NodeAway is that of a node whose keeper answers in place of its process.
	NodeAway NodeReason = "its process is stopped, locked or cannot connect; its containers still run and are not replaced"
	// NodeLeft is that of a node that has left by itself.
	NodeLeft NodeReason = "the node left the swarm"
	// NodeNotRestored is that of the other managers of a backup that was restored.
	NodeNotRestored NodeReason = "the swarm was restored from a backup without this manager"
)

const copyNote = "refused a copy of this node at "

// NodeMessage returns a node's status message. copyAt is the address of a second machine with
// the node's identity, or "".
func NodeMessage(reason NodeReason, copyAt string) string {
	if copyAt == "" {
		return string(reason)
	}
	return strings.TrimPrefix(string(reason)+"; "+copyNote+copyAt, "; ")
}

// NodeReasonOf returns the reason of a status that [NodeMessage] has made.
func NodeReasonOf(s swarm.NodeStatus) NodeReason {
	reason, _, _ := strings.Cut(s.Message, copyNote)
	return NodeReason(strings.TrimSuffix(reason, "; "))
}

// RefusedCopy returns the address of the copy in a status that [NodeMessage] has made, or "".
func RefusedCopy(s swarm.NodeStatus) string {
	_, copyAt, _ := strings.Cut(s.Message, copyNote)
	return copyAt
}
