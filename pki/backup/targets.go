package backup

import "time"

// Stored is a backup of the state in a backup target.
type Stored struct {
	// ID is that of a restic snapshot, and Swarm that of the swarm.
	ID, Swarm string
	Taken     time.Time
	Size      int64
}

// Plan says when the state is backed up to a target, and which backups are kept. In a request, an
// empty field stays as it is.
type Plan struct{ Schedule, Zone, Keep string }

// TargetStatus is the state of the backups to one target.
type TargetStatus struct {
	// Target is the name of a secret, and Missing is set if there is none of that name.
	Target  string
	Missing bool
	Plan
	// Off is set for a volume's target that is to get no backups of the state.
	Off bool
	// Asked counts the backups that users have asked for, and Answered those that were attempted.
	Asked, Answered uint64
	// Error is why the last attempt failed.
	Error string
	// Last is nil until a backup has succeeded.
	Last *Stored
	// Overdue is set if a backup is more than an hour late.
	Overdue bool
}
