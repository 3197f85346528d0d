package object

import (
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// KindVolume is the kind of [Volume].
const KindVolume Kind = "volume"

// VolumeDriver is the name of the driver of the swarm's volumes.
const VolumeDriver = "skep"

// Volume is the record of a swarm volume. Its data is on one node, the home. Package
// store/volumes has the rules for reading and changing a record. All times are Unix nanoseconds.
type Volume struct {
	ID string
	swarm.Meta
	Name string
	// Labels and Options are as the user wrote them.
	Labels, Options map[string]string
	// Inherited are the swarm's default options, if they apply to the volume. The leader keeps them up to date.
	Inherited map[string]string `cbor:",omitempty" format:"7"`
	Defaults  VolumeDefaults    `cbor:",omitempty" format:"7" lowered:"text"`
	// Target is the name of the secret that the option backup refers to.
	Target string

	// Home is the ID of the node that has the data. It is empty until the volume is first used.
	Home string
	// Epoch grows whenever a node becomes the home, or becomes it again. It is 0 without a home.
	Epoch uint64
	// Origin is where the home finds the data of this epoch. It is empty once the home has
	// confirmed that its disk has the epoch.
	Origin VolumeOrigin
	// Source is the key by which the home knows the data of [OriginKept].
	Source string `cbor:",omitempty"`
	// Chosen is one more than the swarm's epoch if a user's choice of data began this epoch: a
	// promotion or a restore. It counts until the swarm is recovered again.
	Chosen uint64
	// Size is the space that the data took in bytes, and Files their number, when last measured.
	Size, Files int64
	// Vacant is set while the volume's tasks run and keep no data in it. It is when that was last
	// seen, rounded down to some minutes, or else [VacantSoFar].
	Vacant int64 `cbor:",omitempty"`
	// Stopped is since when nothing can write to the home, by its node's clock, if the last that the leader has heard from
	// that node is that it shuts down or leaves the swarm. Otherwise it is 0.
	Stopped int64 `cbor:",omitempty" format:"7" lowered:"text"`

	// CloneOf is set if the volume was created with the data of another stack's volume.
	CloneOf *VolumeClone `cbor:",omitempty" format:"7"`

	// Move is the move or restore that is under way, or nil.
	Move *VolumeMove
	// Copies are the copies on other nodes, at most one for each node.
	Copies []VolumeCopy
	Backup BackupStatus

	// Removing is set from a user's request until the nodes have deleted the data.
	Removing bool
	// Rival is another node whose disk claims the same epoch as the home. No task uses the volume
	// until a user has chosen one of them.
	Rival string
	// Error is why the home cannot provide the data, or why it could not be removed. No task
	// is assigned with the volume meanwhile.
	Error string
	// Doubt is set if the home's data may not be the newest. Error is then set too, unless the volume
	// was in use before an earlier one's data turned up.
	Doubt VolumeDoubt `cbor:",omitempty"`
	// EarlierOn is the ID of the node for whose data a new volume waits, with [DoubtEarlier].
	EarlierOn string `cbor:",omitempty"`
	// MoveError is why the last move or restore was given up, or why the volume cannot leave a
	// drained node. MoveFailed is when that happened.
	MoveError  string
	MoveFailed int64
	// MoveFailures counts the moves that have failed since one succeeded.
	MoveFailures int `cbor:",omitempty"`
	// Left is the node that a move has just left, until the tasks that ran there run on the new
	// home. Arrived is when that move ended.
	Left    string `cbor:",omitempty"`
	Arrived int64  `cbor:",omitempty"`

	// Lease is set while the volume could fail over by itself.
	Lease *VolumeLease `cbor:",omitempty"`
	// NoFailover is why a volume that is to fail over by itself would not, and NoFailoverSince since
	// when. While it is ready, NoFailoverSince is the instant at which it has made up for that time.
	NoFailover      string `cbor:",omitempty"`
	NoFailoverSince int64  `cbor:",omitempty"`
	// FailedOver is the last failover, or nil.
	FailedOver *Failover `cbor:",omitempty"`
}

// VacantSoFar is the value of [Volume.Vacant] if the home has no data, but may be about to get some: its tasks have only
// just started, or a user has named it, or has asked for copies or backups. Such a volume starts empty only as part of a
// user's restore.
const VacantSoFar = -1

// ImpliesCopies reports whether one of a volume's options has a meaning only with a standby copy, and so asks
// for one.
func ImpliesCopies(options map[string]string) bool {
	_, hasEvery := options["every"]
	return hasEvery || strings.TrimSpace(options["failover"]) == "auto"
}

// VolumeDefaults decides which defaults apply to a volume.
type VolumeDefaults struct {
	// New is set unless the volume was created by version 1.2.0 or earlier. An upgrade adds no copies.
	New bool `cbor:",omitempty" json:",omitzero"`
	// PerSlot is set if the volume is one of those that a service has for each slot.
	PerSlot bool `cbor:",omitempty" json:",omitzero"`
	// DataSince is when the leader first saw data in a new volume, or 0.
	DataSince int64 `cbor:",omitempty" json:",omitzero"`
}

// VolumeClone says where a volume of a stack's copy has got its first data.
type VolumeClone struct {
	// Stack and Volume are the names of the source.
	Stack, Volume string
	// AsOf is the time of the backup as the user wrote it. It is empty for live data.
	AsOf string
	// Taken is the instant of the backup, or when the live data was asked for.
	Taken int64
	// Deployed is set once the copy has had a release, so that tasks may have changed the data.
	Deployed bool
}

// VolumeLease is one term of the lease under which a volume's home runs its tasks (net/lease). It ends
// with the epoch.
type VolumeLease struct {
	// Standby is the ID of the one node that may take over.
	Standby string
	// Key identifies the term, and signs its messages; secret.
	Key []byte
	// Held is set while the home enforces the lease. Ending is set in its place until the home has
	// let go of it, and needs no more promises.
	Held, Ending bool
	// Behind is set if the copy was too old to take over when the home was last heard.
	Behind bool
}

// Failover is a promotion that the leader has made by itself.
type Failover struct {
	// From is the ID of the former home, and Epoch the one that began with the promotion.
	From  string
	Epoch uint64
	// Taken is the instant of the promoted copy, Heard when the former home was last heard, and Fenced
	// when its lease ended, all by that home's clock. At is when the leader promoted.
	Taken, Heard, Fenced, At int64
}

// VolumeDoubt is why the data that a volume's tasks would get may not be the newest.
type VolumeDoubt string

// The doubts.
const (
	// DoubtBehind is for a home that lacks writes which another node has.
	DoubtBehind VolumeDoubt = "behind"
	// DoubtEmptied is for a home without files, while a copy has some.
	DoubtEmptied VolumeDoubt = "emptied"
	// DoubtBackup is for a home that is older than its last backup, or empty unlike that.
	DoubtBackup VolumeDoubt = "backup"
	// DoubtEarlier is for a new volume, while a node has data of an earlier one of its name.
	DoubtEarlier VolumeDoubt = "earlier"
)

// VolumeOrigin is where a new home finds a volume's data on its own disk.
type VolumeOrigin string

// The origins.
const (
	// OriginNew is an empty directory. It is possible only for a volume that was never mounted.
	OriginNew VolumeOrigin = "new"
	// OriginLocal is the node's local volume of the same name.
	OriginLocal VolumeOrigin = "local"
	// OriginHome is the directory that the node already had as the home.
	OriginHome VolumeOrigin = "home"
	// OriginCopy is the node's copy.
	OriginCopy VolumeOrigin = "copy"
	// OriginBackup is the backup that the node has unpacked.
	OriginBackup VolumeOrigin = "backup"
	// OriginKept is other data on the node, which Source names: it was set aside, or is a mirror, or
	// belongs to a former swarm.
	OriginKept VolumeOrigin = "kept"
)

// VolumeMove is a change of a volume's home. The data comes from the present home, or from a backup.
type VolumeMove struct {
	// ID tells one move from the next.
	ID string
	// To is the ID of the next home. For a restore it may be the present one.
	To    string
	Phase MovePhase
	// Drain is set if the move was begun because the home is drained. It ends if the drain does.
	Drain bool
	// Force is set if a user has agreed that the tasks leave their local data behind.
	Force bool `cbor:",omitempty"`
	// Served is set if a task ran when the move stopped the tasks.
	Served bool `cbor:",omitempty"`
	// Back is set for a move that undoes the last one, and says why the tasks did not start.
	Back string `cbor:",omitempty"`
	// Rate is the most bytes to send in a second while tasks run; 0 leaves it to the options.
	Rate int64
	// Restore is nil for a move.
	Restore *VolumeRestore
	Started int64
	// Done and Total are the bytes of the present phase.
	Done, Total int64
}

// MovePhase is the phase of a [VolumeMove].
type MovePhase string

// The phases, in order.
const (
	// MoveCopying sends the data while tasks use the volume.
	MoveCopying MovePhase = "copying"
	// MoveCopied waits for the other volumes of those tasks.
	MoveCopied MovePhase = "copied"
	// MoveStopping stops the tasks, and sends what has changed.
	MoveStopping MovePhase = "stopping"
	// MoveSent waits until the other volumes of those tasks have arrived, too.
	MoveSent MovePhase = "sent"
)

// VolumeRestore names a backup.
type VolumeRestore struct {
	// Target is the name of a secret, Volume that of the volume that was backed up, and Snapshot
	// the backup's full ID.
	Target, Volume, Snapshot string
	// Command reads a dump into the volume's service. Without it the backup's files are unpacked.
	Command string `cbor:",omitempty"`
	// Live takes a snapshot of Volume on its home in place of a backup. Target and Snapshot are then empty.
	Live bool `cbor:",omitempty" format:"7"`
}

// VolumeCopy is a copy of a volume on another node than the home.
type VolumeCopy struct {
	Node string
	// Epoch is that of the data, and Taken the instant that it shows. Taken is 0 while the copy is
	// not whole.
	Epoch uint64
	Taken int64
	// Size and Files are those of that instant, if Measured is set.
	Size     int64 `cbor:",omitempty"`
	Files    int64 `cbor:",omitempty"`
	Measured bool  `cbor:",omitempty"`
	// Until is set for a copy that is no standby, and is when it is deleted.
	Until int64
	// Ahead is set if the copy has writes that the home lacks. It is set aside, never deleted.
	Ahead bool
	// Shrinks is set while the copy is not brought up to date, because it would lose most of its files.
	Shrinks bool `cbor:",omitempty"`
	// Tried is when the last sync began, and Error why it failed.
	Tried int64
	Error string
}

// Standby reports whether the copy gets syncs: it is neither a spare nor about to be set aside.
func (c *VolumeCopy) Standby() bool { return c.Until == 0 && !c.Ahead }

// Kind implements [Object].
func (*Volume) Kind() Kind { return KindVolume }

// Key implements [Object].
func (v *Volume) Key() string { return v.ID }

// Metadata implements [Object].
func (v *Volume) Metadata() *swarm.Meta { return &v.Meta }

// Clone implements [Object].
func (v *Volume) Clone() Object { return deepCopy(v) }

// TaskVolume is a swarm volume as a task may mount it. The node mounts it only if its disk
// has the same ID and epoch.
type TaskVolume struct {
	Name, ID string
	Epoch    uint64
	// New allows the node to create the volume.
	New bool
	// Shared allows the task to write while another one does.
	Shared bool
}
