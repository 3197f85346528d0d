package api

import "github.com/moby/moby/api/types/swarm"

// SwarmState is a node's state in its swarm. It has no secrets.
type SwarmState struct {
	// State is inactive, locked, pending, active or error.
	State  swarm.LocalNodeState
	NodeID string `json:",omitempty"`
	// Role is set once the node has joined.
	Role swarm.NodeRole `json:",omitempty"`
	// Error says what is wrong, for example that the swarm has no leader.
	Error string `json:",omitempty"`
	// ID is the swarm's. Only a manager reports it and the fields after it, once it has had a leader since it started.
	ID         string         `json:",omitempty"`
	Autolock   *bool          `json:",omitempty"`
	Managers   []SwarmManager `json:",omitempty"`
	CARotation *CARotation    `json:",omitempty"`
	// AwaitsKey is set while autolock is on, but has no effect because the swarm has no key yet.
	AwaitsKey bool `json:",omitempty"`
	// KeyPending is set while nobody has received the new unlock key, so that the previous one is still valid.
	KeyPending bool `json:",omitempty"`
	// NeedOldKey has the managers that the current unlock key does not open yet. Without a leader that is unknown, and it has all.
	NeedOldKey []AwaitedNode `json:",omitempty"`
}

// SwarmManager is a manager as the leader sees it.
type SwarmManager struct {
	ID       string
	Hostname string
	// Addr is the address at which other nodes connect to it.
	Addr string
	// State is leader, reachable or unreachable, or unknown if there is no leader. A locked manager is unreachable.
	State string
}

// CARotation is the progress of a rotation of the swarm's CA.
type CARotation struct {
	InProgress bool
	// WaitingFor has the nodes that have not completed the current phase. Nodes that are down are not waited for.
	WaitingFor []AwaitedNode
}

// AwaitedNode is a node that has not caught up with a rotation.
type AwaitedNode struct {
	ID       string
	Hostname string
}

// JoinToken is the token with which a node joins as a worker or as a manager.
type JoinToken struct {
	Token string
}

// RotatedKey is the response to a rotation of the unlock key.
type RotatedKey struct {
	UnlockKey string
	// NeedOldKey has the managers that this key does not open yet, usually because they are down.
	NeedOldKey []AwaitedNode
}

// SwarmUnlocked is the response to a correct unlock key.
type SwarmUnlocked struct {
	// WasLocked is false if the node was already unlocked.
	WasLocked bool
}
