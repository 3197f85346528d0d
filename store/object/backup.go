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
	Done, Total int64 `cbor:",omitempty"`
	// Tried is when the last attempt ended, and Error why it failed.
	Tried int64
	Error string
	// Last is the last backup that succeeded, or nil.
	Last *Backup
	// Emptied is set while the last backup has no data, or only a fraction of an earlier one's.
	Emptied bool

	// Failures counts the attempts that have failed since the last one that did not.
	Failures int `cbor:",omitempty"`
	// Accepted is the value of Asked when a user last said that the next backup is right, however
	// small it is.
	Accepted uint64 `cbor:",omitempty"`
	// Damage is what was found wrong in the repository, and DamageFound when. They stay until the
	// newest backup has been read back whole.
	Damage      string `cbor:",omitempty"`
	DamageFound int64  `cbor:",omitempty"`
	// Gone is set from when the target was found without the last backup, until that is back or a
	// user accepts the loss.
	Gone *GoneBackup `cbor:",omitempty"`

	// VerifyAsked and VerifyAnswered count verifications as Asked and Answered count backups.
	// VerifySnapshot is the ID of the backup that was asked for.
	VerifyAsked    uint64 `cbor:",omitempty"`
	VerifyAnswered uint64 `cbor:",omitempty"`
	VerifySnapshot string `cbor:",omitempty"`
	// Reply is the outcome of the last verification that a user asked for, or nil.
	Reply *Verification `cbor:",omitempty"`
	// Verified is the outcome of the last verification of what was then the newest backup, or nil.
	Verified *Verification `cbor:",omitempty"`
	// Proved is the newest backup that has passed a verification, or nil.
	Proved *Backup `cbor:",omitempty"`
}

// GoneBackup is the newest of the backups that a target has lost.
type GoneBackup struct {
	ID string
	// Taken is the instant that it shows, and Found when it was missed, in Unix nanoseconds.
	Taken, Found int64
}

// Verification is the outcome of an attempt to prove a backup.
type Verification struct {
	// Snapshot is the ID of the backup.
	Snapshot string
	// Ended is in Unix nanoseconds.
	Ended int64
	// Error is why the backup is not proved. Flaw is set if the fault is the backup's, and empty if
	// the attempt could not be finished.
	Error string
	Flaw  BackupFlaw
	// Restored is set if the backup was restored to scratch space, and not only read. Checked is
	// set if the volume's command has accepted it.
	Restored, Checked bool
}

// BackupFlaw is why a backup cannot be relied on.
type BackupFlaw string

// The flaws.
const (
	// FlawShrunk is a backup that is empty, or a fraction of the one before.
	FlawShrunk BackupFlaw = "shrunk"
	// FlawEmpty is a backup without any data, of a volume that a service runs with.
	FlawEmpty BackupFlaw = "empty"
	// FlawTiny is a dump that is tiny beside the files of its volume.
	FlawTiny BackupFlaw = "tiny"
	// FlawPartial is a backup of a service that keeps data beside the volume, at [Backup.Omits].
	FlawPartial BackupFlaw = "partial"
	// FlawDamaged is a backup that cannot be read whole.
	FlawDamaged BackupFlaw = "damaged"
	// FlawRejected is a backup on which the volume's service or one of its commands has failed.
	FlawRejected BackupFlaw = "rejected"
	// FlawGone is a backup that a record names, and its target does not have.
	FlawGone BackupFlaw = "gone"
)

// Backup describes a snapshot in a restic repository.
type Backup struct {
	ID string
	// Taken is the instant that it shows, in Unix nanoseconds.
	Taken int64
	// Files and Size are what it holds, and Added the bytes by which it grew the repository.
	Files, Size, Added int64
	// Dump is set if it holds the output of a command in place of the volume's files.
	Dump bool

	// Series is the ID of the volume that was backed up. Swarm is the ID of its swarm, and Node the
	// name of its home, if the backup records them.
	Series string `cbor:",omitempty"`
	Swarm  string `cbor:",omitempty"`
	Node   string `cbor:",omitempty"`
	// Flaw is empty unless something is known against the backup.
	Flaw BackupFlaw `cbor:",omitempty"`
	// Omits is a path in the service's container whose data the backup lacks, or empty.
	Omits string `cbor:",omitempty"`
	// Proved is when it last passed a verification, in Unix nanoseconds, or 0.
	Proved int64 `cbor:",omitempty"`
	// SameDisk is set if it was written to the disk that has the volume, and so would be lost with it. Only the last
	// backup of a volume has it.
	SameDisk bool `cbor:",omitempty" json:",omitzero" format:"7" lowered:"text"`
}

// KindStateBackup is the kind of [StateBackup].
const KindStateBackup Kind = "state-backup"

// StateBackup is the record of the backups of the swarm's own state to one target.
type StateBackup struct {
	// ID is the name of the secret that describes the target.
	ID string
	swarm.Meta
	// Chosen is set if a user asked for these backups. Otherwise they are made for as long as a
	// volume has the target.
	Chosen bool
	// Schedule, Zone and Keep have the syntax of a volume's options. They may be empty.
	Schedule, Zone, Keep string
	Status               BackupStatus
	// Access is a digest of the credentials that the last backup accepts, or empty if they are unknown. It is derived
	// from keys, so the API does not return it.
	Access string `cbor:",omitempty" json:"-" format:"7"`
}

// Kind implements [Object].
func (*StateBackup) Kind() Kind { return KindStateBackup }

// Key implements [Object].
func (b *StateBackup) Key() string { return b.ID }

// Metadata implements [Object].
func (b *StateBackup) Metadata() *swarm.Meta { return &b.Meta }

// Clone implements [Object].
func (b *StateBackup) Clone() Object { return deepCopy(b) }
