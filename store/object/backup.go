package object

import "github.com/moby/moby/api/types/swarm"

// BackupStatus is the state of the backups of a volume, or of the swarm's state. All times are
// Unix nanoseconds.
type BackupStatus struct {
	// Since is when backups were turned on, or got their present target or schedule. The leader
	// sets it while it is 0.
	Since int64
	// Asked counts the backups that users have asked for, and Answered is the count at the start
	// of the last attempt that has ended.
	Asked, Answered uint64
	// Done and Total are the bytes of the backup that is under way, or 0. Total is an estimate, and
	// is 0 if there is none.
	Done, Total int64 `cbor:",omitempty" format:"4"`
	// Tried is when the last attempt ended, and Error why it failed.
	Tried int64
	Error string
	// Last is the last backup that succeeded, or nil.
	Last *Backup
	// Emptied is set while the last backup has no data although an earlier one had.
	Emptied bool
}

// Backup describes a snapshot in a restic repository.
type Backup struct {
	ID string
	// Taken is the instant that it shows, in Unix nanoseconds.
	Taken int64
	// Files and Size are what it holds, and Added the bytes by which it grew the repository.
	Files, Size, Added int64
	// Dump is set if it holds the output of a command in place of the volume's files.
	Dump bool
}

// KindStateBackup is the kind of [StateBackup].
const KindStateBackup Kind = "state-backup"

// StateBackup is the record of the backups of the swarm's own state to one target.
type StateBackup struct {
	// ID is the name of the secret that describes the target.
	ID string `format:"3"`
	swarm.Meta
	// Chosen is set if a user asked for these backups. Otherwise they are made for as long as a
	// volume has the target.
	Chosen bool
	// Schedule, Zone and Keep have the syntax of a volume's options. They may be empty.
	Schedule, Zone, Keep string
	Status               BackupStatus
}

// Kind implements [Object].
func (*StateBackup) Kind() Kind { return KindStateBackup }

// Key implements [Object].
func (b *StateBackup) Key() string { return b.ID }

// Metadata implements [Object].
func (b *StateBackup) Metadata() *swarm.Meta { return &b.Meta }

// Clone implements [Object].
func (b *StateBackup) Clone() Object { return deepCopy(b) }
