package object

import "strings"

// The status messages of a node that has had no session since the whole swarm was without a
// leader, as after a power cut: while it is unknown, and when it is down.
const (
	MessageAwaited = "the swarm has started again, and waits for it"
	MessageLate    = "it has not come back since the swarm started again"
)

// MessageAway is the status message of a node whose keeper answers in place of its process.
const MessageAway = "its process is stopped, locked or cannot connect; its containers still run and are not replaced"

const copyNote = "refused a copy of this node at "

// NodeMessage returns a node's status message. copyAt is the address of a second machine with
// the node's identity, or "".
func NodeMessage(message, copyAt string) string {
	if copyAt == "" {
		return message
	}
	return strings.TrimPrefix(message+"; "+copyNote+copyAt, "; ")
}

// SplitNodeMessage is the inverse of [NodeMessage].
func SplitNodeMessage(whole string) (message, copyAt string) {
	message, copyAt, _ = strings.Cut(whole, copyNote)
	return strings.TrimSuffix(message, "; "), copyAt
}
