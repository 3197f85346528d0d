// Package volumerpc defines the requests that the leader sends to nodes to manage swarm volumes, and their transport.
//
// A volume's data is on one node, its home node. Its epoch increases whenever the volume gets another home node or
// other data. Other nodes may have a copy, which is updated by syncs. A copy is "whole"
// when it is a consistent snapshot of the volume. A directory's lineage is the history of its data (package descent). A
// mirror is a second directory on the home node that holds a snapshot.
//
// The leader makes all decisions, and nodes execute them. Each request names the ID and the epoch that it was decided
// on, and a node refuses one that does not match the state on its disk, so a request of a former leader that arrives
// late does no harm. Every request can be repeated. One that is interrupted leaves the disk as it was before or as it
// is after, except for a copy that was not whole anyway. An error of the kind errdefs.ErrUnavailable means that the
// node was not reached, that the connection broke, or that the node has restarted and its home is not confirmed yet.
package volumerpc

import (
	"context"
	"time"

	"skep/net/lease"
	"skep/store/backupspec"
	"skep/store/descent"
	"skep/store/object"
	"skep/store/volumes"
)

// Ref names a volume at an epoch.
type Ref struct {
	ID, Name string
	Epoch    uint64
}

// Role is what a node's directory is to a volume.
type Role = volumes.Role

// The roles in an inventory.
const (
	Home     = volumes.Home
	Closed   = volumes.Closed
	Copy     = volumes.Copy
	Unpacked = volumes.Unpacked
)

// Held describes one directory of a volume on a node.
type Held struct {
	Ref
	Role Role
	// Taken is the instant that a copy shows, in Unix nanoseconds; 0 while it is not whole.
	Taken int64
	// Size and Files are as last measured; -1 before that.
	Size, Files int64

	Lineage descent.Lineage `json:",omitzero"`
	Empty   bool            `json:",omitzero"`
	// Idle is the part of Size that has not changed for a day, and so needs no mirror. Version 1.2.0 does not report it.
	Idle int64 `json:",omitzero"`
	// Shrinks is set by an earlier version, which keeps no earlier states, for a copy that has refused its last
	// sync because it would have lost most of its files.
	Shrinks bool `json:",omitzero"`

	// The remaining fields are set only for a home. Sent is the time of the latest snapshot that it has given to a copy
	// or a backup, or when its epoch began.
	Sent int64 `json:",omitzero"`
	// Unconfirmed is set while tasks wait for [Nodes.Confirm]. Found is set if the node's process
	// found the home on its disk, and did not make it the home itself.
	Unconfirmed, Found bool `json:",omitzero"`
	// Vacant is set if it has no data now: nothing but folders, sockets and their lock files, or exactly the files of
	// an image.
	Vacant bool `json:",omitzero"`
	// HasSocket is set if it is vacant, and has a socket or a pipe. Version 1.2.0 does not report it.
	HasSocket bool `json:",omitzero"`
	// Uploaded is the version of a project's folder, if it has exactly the files that a deploy has uploaded.
	Uploaded string `json:",omitzero"`
	// Reowned is set if those files have got other owners or write permissions since.
	Reowned bool `json:",omitzero"`
	// LeftEmpty is set if it had no data when a task last left it, or when it was last looked at.
	LeftEmpty bool `json:",omitzero"`
	// Mirrored is set if it has a mirror.
	Mirrored bool `json:",omitzero"`
	// Visitor is the ID of a running container that has it mounted and is no task, if there is one.
	Visitor string `json:",omitzero"`
}

// Whole reports whether the directory has usable data. A copy or a backup has none until it is finished.
func (h Held) Whole() bool { return h.Taken != 0 || h.Role == Home || h.Role == Closed }

// Inventory is what a node has of the swarm's volumes.
type Inventory struct {
	Held []Held
	// Leases are those that the node holds as a home, or promises for as a standby.
	Leases []lease.State `json:",omitzero"`
	// Shutdown is set while the node's machine ends in order.
	Shutdown *volumes.Shutdown `json:",omitzero"`
	// Free is the room for volumes in bytes. Full is set if even the node's reserve is running out.
	Free int64
	Full bool `json:",omitzero"`
	// Usable is the size of the disk without the blocks that nobody may use, and Unused the part of it that is free, or
	// has only data that the node deletes when it needs the space. Version 1.2.0 reports neither.
	Usable, Unused int64 `json:",omitzero"`
	// Aside has the names of the volumes of which the node has set files aside.
	Aside []string `json:",omitzero"`
	// AsideLineages has the lineages of those files, by the ID that their volume had.
	AsideLineages map[string][]descent.Lineage `json:",omitzero"`
	// AsidesByName has the same by the volume's name, which outlasts a new swarm.
	AsidesByName map[string][]descent.Lineage `json:",omitzero"`
}

// Source is the data with which an epoch begins.
type Source struct {
	Origin object.VolumeOrigin
	// Key is that of the data directory for [object.OriginKept].
	Key string
	// Continues is set if the epoch goes on where the last one ended. Otherwise a user has chosen the data.
	Continues bool
}

// Seen is the state of a home at the time when the leader compared it with its copies: see [Nodes.Confirm].
type Seen struct {
	Lineage descent.Lineage
	Empty   bool
	// Anew makes an empty home begin a new lineage, so that it cannot overwrite a copy that has files.
	Anew bool
}

// Measure selects the volumes for which [Nodes.DataDirs] measures the size and the last write, which is slow.
type Measure struct {
	All bool
	// Name is that of a volume, or empty.
	Name string
	// More are the names of further volumes.
	More []string `json:",omitzero"`
	// HomesFor, if set, also selects all homes, and limits the time for measuring.
	HomesFor time.Duration `json:",omitzero"`
}

// Mode says how a sync treats the tasks of the volume.
type Mode string

// The modes.
const (
	// Live reads while tasks write. The result is not whole, so it is refused for a whole copy.
	Live Mode = "live"
	// Instant sends a snapshot, for which tasks are frozen. The copy is whole before and after.
	Instant Mode = "instant"
	// Final sends a closed home. A copy that was whole is whole if the sync fails.
	Final Mode = "final"
	// Dry sends no data. It fails if the target would refuse a sync now, for its room or otherwise.
	Dry Mode = "dry"
)

// SyncRequest is a request to bring a copy up to date.
type SyncRequest struct {
	Ref
	From, To string
	Mode     Mode
	// Rate is in bytes per second; 0 is no limit.
	Rate     int64
	MaxPause time.Duration
	// With names other volumes on the home, whose snapshots are taken in the same freeze. Their syncs
	// follow, with that instant as At. If a mirror shows another by then, its sync takes a new snapshot.
	// Both are for [Instant].
	With []Ref `json:",omitzero"`
	At   int64 `json:",omitzero"`
	// Move is the ID of the move that the sync belongs to, if any. Its [Final] syncs show one instant.
	Move string `json:",omitzero"`
	// MayShrink lets a copy become empty without keeping the state before for a user.
	MayShrink bool `json:",omitzero"`
	// MaxIdle ends a sync in which neither node sends data or reports progress for that long; 0 is no limit.
	MaxIdle time.Duration `json:"-"`
}

// CloneRequest is a request to copy homes for new volumes.
type CloneRequest struct {
	// From has the home for each new volume, by the index in To.
	From, To []Ref
	MaxPause time.Duration
}

// Result describes data that has arrived and is synced.
type Result struct {
	// Taken is the instant that it shows by the clock of its source, in Unix nanoseconds. It is 0
	// after a live sync.
	Taken       int64
	Size, Files int64
	// Preparing says that the target of a move still builds what keeps its earlier states. It has waited some seconds
	// for that, so the sync can be repeated at once.
	Preparing bool `json:",omitzero"`
}

// Repository is the restic repository of one volume.
type Repository struct {
	// Volume is the name of the volume that is backed up.
	Volume string
	// Target is the data of the target's secret. It stays on the manager, and the node has Access.
	Target []byte  `json:"-"`
	Access *Access `json:"-"`
	// New is set when a user names the target. A listing then also checks that files can be deleted.
	New bool `json:",omitzero"`
}

// BackupRequest is a request to back a home up, to check one pack, and to remove old backups.
type BackupRequest struct {
	// Progress may be nil. Its total is an estimate, or 0.
	Progress Progress `json:"-"`

	Ref
	Repository
	MaxPause time.Duration
	Keep     backupspec.Keep
	Zone     string
	// Dump is a shell command for the running container of a task, or empty.
	Dump string

	// Swarm and Node say in the backup where it was made.
	Swarm, Node string
	// Timeout limits the whole request, and Silence the time for which a dump prints nothing. 0 is no limit.
	Timeout, Silence time.Duration
	// Accept takes the backup as right, however small it is.
	Accept bool
	// Mend asks for a search for damage, and for its repair, before the backup is made.
	Mend bool
	// Proved is the ID of a verified backup that must not be removed, or empty.
	Proved string
	// BackedUp are the names of the home's volumes that have backups of their own.
	BackedUp []string `json:",omitzero"`
	// Uncopied says that no copy or move reads the mirror of the volume.
	Uncopied bool `json:",omitzero"`

	// With has the requests for further volumes of the home, whose files are backed up as of the same instant. They
	// have the target, Timeout, MaxPause and Progress of this request.
	With []BackupRequest `json:",omitzero"`
	// Optional is set in those of With that are not due themselves. They are left out if all others fail.
	Optional bool `json:",omitzero"`
	// Report gets the outcome of each of With that was tried, before the call returns.
	Report func(volumeID string, made *object.Backup, err error) `json:"-"`
}

// Progress is called with the number of bytes that are done, and the total.
type Progress func(done, total int64)

// Nodes reaches the nodes of the swarm by their IDs.
type Nodes interface {
	// List returns what a node has. It does not wait for a measurement or another request.
	// backedUp has the IDs of the node's homes whose files are backed up. The node watches their need for disk space.
	List(ctx context.Context, node string, backedUp ...string) (Inventory, error)
	// Activate makes a node the home at an epoch, with the data of origin. It succeeds if the node
	// is that already, and fails if the disk has a higher epoch, lacks the data, or has a copy that
	// is not whole. For OriginCopy a closed home is as good as a copy. Other data that has the name
	// is set aside, except that OriginNew fails then.
	Activate(ctx context.Context, node string, ref Ref, from Source) error
	// Confirm lets tasks start on a home, until the node's process ends. It fails if the home has
	// another lineage by now.
	Confirm(ctx context.Context, node string, ref Ref, seen Seen) error
	// Close forbids mounts of a home. It fails while a container that mounts the volume runs.
	Close(ctx context.Context, node string, ref Ref) error
	// Copy makes one sync, after a check for room on the target. It fails if the target has the
	// volume as a home, closed or not, or has a copy of a higher epoch. A whole copy also refuses
	// data that does not descend from it.
	Copy(ctx context.Context, r SyncRequest, progress Progress) (Result, error)
	// AwaitChange returns once one of a node's homes has probably changed since the snapshot with the time taken, and
	// their tasks can afford another freeze. Version 1.2.0 does not support it.
	AwaitChange(ctx context.Context, node string, homes []Ref, taken int64) error
	// Demote turns a closed home into a whole copy of the instant taken.
	Demote(ctx context.Context, node string, ref Ref, taken int64) error
	// SetAside turns a directory with exactly this epoch and role into a local volume
	// NAME.diverged-EPOCH, which the node reports as a problem. It fails while a container that
	// mounts it runs.
	// replaced is set if a user has chosen other data in its place.
	// Otherwise a home that is unchanged since the last sync of a shutdown becomes a copy of that sync.
	SetAside(ctx context.Context, node string, ref Ref, role Role, replaced bool) error
	// Drop deletes a directory with exactly this epoch and role. It fails while a container that
	// mounts it runs.
	Drop(ctx context.Context, node string, ref Ref, role Role) error
	// DataDirs returns all data of volumes that a node has.
	DataDirs(ctx context.Context, node string, m Measure) ([]volumes.DataDir, error)
	// SetLease changes a node's part in a lease. A home returns once it enforces the terms.
	SetLease(ctx context.Context, node string, change LeaseChange) error
	// Fetch has a node pull the image of a revision, unless it has it.
	Fetch(ctx context.Context, node string, rev *object.Revision) error
	// Stat says what a bind mount of source would get on a node.
	Stat(ctx context.Context, node, source string) (PathKind, error)
	// DropMirror deletes the mirror of a home.
	DropMirror(ctx context.Context, node string, ref Ref) error
	// Backup makes a backup on the home. If only a mend, the check or the removal of old backups has
	// failed, it returns both the backup and the error.
	Backup(ctx context.Context, node string, req BackupRequest) (*object.Backup, error)
	// Backups lists the backups in a repository as a node sees it, the oldest first. A repository
	// that does not exist has none. It fails if the target cannot be reached or the password is wrong.
	Backups(ctx context.Context, node string, repo Repository) ([]object.Backup, error)
	// Unpack restores a backup into the directory with the role Unpacked, after a check for room.
	Unpack(ctx context.Context, node string, ref Ref, repo Repository, snapshot string, progress Progress) (Result, error)
	// Clone is Unpack for a snapshot of homes on the same node, which are all frozen at once.
	Clone(ctx context.Context, node string, req CloneRequest, progress Progress) error
	// Load is Unpack for a dump: the directory gets the files that the service makes of it.
	Load(ctx context.Context, node string, req RestoreTest, progress Progress) (Result, error)
	// Verify tries a backup out, and changes no volume. The error is errdefs.ErrDataLoss if the
	// repository is damaged. With an error, Proof.Backup has a flaw if the backup itself is the cause.
	Verify(ctx context.Context, node string, req RestoreTest) (Proof, error)
}
