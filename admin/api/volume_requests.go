package api

import "time"

// These are the bodies of the requests below /skep/volumes/{name}. A swarm volume has its data on one node,
// its home. A promotion replaces that data, usually because the home is lost: with another directory on some node (a
// [DataDir]), with a backup, or with nothing.
//
// Promotions and restores can lose writes, so each takes two requests. The first returns what would happen, and the
// client shows that to the user. For a promotion, the client then sends the same [Promotions] back as the
// confirmation.

// AdoptRequest makes a node's local volume a swarm volume.
type AdoptRequest struct {
	Node    string
	Options map[string]string
}

// VolumeUpdateRequest sets and removes options.
type VolumeUpdateRequest struct {
	Set    map[string]string
	Remove []string
}

// MoveRequest moves a volume. Rate may be empty.
type MoveRequest struct {
	Node, Rate string
	// Force allows the tasks to leave their local data behind.
	Force bool `json:",omitzero"`
}

// Promotion is the data with which a volume would go on.
type Promotion struct {
	Volume, Node, NodeID string
	// Taken is zero unless the data is a copy of the volume.
	Taken time.Time `json:",omitzero"`
	// Final is set if that copy has every write, because the home synced it before it shut down or left the swarm.
	Final bool `json:",omitzero"`
	// Data is the chosen data directory, and Others are those that are passed over.
	Data   *DataDir  `json:",omitzero"`
	Others []DataDir `json:",omitzero"`
	// Stays is set if the data is that of the home, whose tasks go on running.
	Stays bool `json:",omitzero"`
	// Unreached is the present home, if that is down.
	Unreached string `json:",omitzero"`
}

// Promotions is both the manager's proposal and the user's consent to it.
type Promotions struct {
	Now time.Time `json:",omitzero"`
	// Copies has the chosen data of each volume, whether it is a standby copy or another directory.
	Copies []Promotion
	// Replace is set if the user has named the data, which may then replace a home that works.
	Replace bool `json:",omitzero"`
	// Empty asks for the volume to start empty. A volume that was never used needs no proposal for that.
	Empty bool `json:",omitzero"`

	// Group extends the promotion to the other lost volumes that the same tasks mount. A client that sets it
	// must show the fields below to the user.
	Group bool `json:",omitzero"`
	// Asked is the node that the user has named, if any. Node is where the tasks will run.
	Asked, Node, NodeID string `json:",omitzero"`
	// Fills are the volumes for which no node has the data to go on with.
	Fills []Fill `json:",omitzero"`
	// Followers are the volumes of those tasks that keep their data, and move to Node.
	Followers []string `json:",omitzero"`
	// Notes are sentences on what else the user should know before agreeing.
	Notes []string `json:",omitzero"`
}

// Fill is a lost volume that gets a backup, or starts empty.
type Fill struct {
	Volume string
	// Backup is nil if it starts empty.
	Backup *VolumeBackup `json:",omitzero"`
	// Size and Files are what it had when it was last measured, and Epoch is its present one.
	Size, Files int64
	Epoch       uint64
	// Others and Unreached are those of [Promotion].
	Others    []DataDir `json:",omitzero"`
	Unreached string    `json:",omitzero"`
}

// BackupRequest makes a backup now.
type BackupRequest struct {
	// Accept counts the backup as good even if it is suspiciously small.
	Accept bool `json:",omitempty"`
	// AcceptLoss gives up the backups that the target has lost.
	AcceptLoss bool `json:",omitempty"`
}

// VerifyRequest verifies a backup.
type VerifyRequest struct {
	// Snapshot is the start of its ID. The default is the volume's newest.
	Snapshot string
}

// RestoreRequest restores a backup. All fields may be empty.
type RestoreRequest struct {
	// Snapshot is the start of a backup's ID. The default is the volume's newest without a flaw.
	Snapshot string
	// As is the name of a new volume, and From that of a target's secret.
	Node, As, From string
	// ThisVolumeOnly loads a dump although the service writes to other swarm volumes, too.
	ThisVolumeOnly bool `json:",omitempty"`
	// Together also restores the volumes that are backed up with this one, from the same instant.
	Together bool `json:",omitempty"`
	// Separately has the volumes that the client restores one after the other, by name. Each has the ID of the backup
	// that was restored, or "" if none was yet. It affects only the notes of the reply.
	Separately map[string]string `json:",omitempty"`
	// DryRun only resolves the request.
	DryRun bool
}

// RestoredWith is a further volume that a restore replaces. Epoch is its epoch before the restore.
type RestoredWith struct {
	Volume string
	Backup VolumeBackup
	Epoch  uint64
}

// VolumeRestore is a resolved [RestoreRequest].
type VolumeRestore struct {
	Now          time.Time
	Backup       VolumeBackup
	Node, NodeID string
	// Volume is the name of the volume that gets the data, and Replaces is set if it has data.
	Volume   string
	Replaces bool
	// Epoch is the volume's epoch before the restore.
	Epoch uint64
	// Command is set for a dump that the volume's service reads with it.
	Command string `json:",omitempty"`
	// PassedOver are the newer backups that were not chosen, because they have a flaw.
	PassedOver []VolumeBackup `json:",omitempty"`
	// Unshared are the newer backups that were not chosen, because another volume of the task has no good one of their instant.
	Unshared []VolumeBackup `json:",omitempty"`
	// With has the other volumes of a request with Together.
	With []RestoredWith `json:",omitempty"`
	// Notes are sentences on what else the user should know before agreeing.
	Notes []string `json:",omitempty"`
}
