package api

import "time"

// A swarm volume leaves data on several nodes: the live directory on its home node, standby copies, the home's
// last snapshot (the mirror), and directories that were set aside when other data replaced them. Each of these is a
// "data directory". "skep volume ls --all" lists them, and a user names one by its ID to promote it, which makes it the
// volume's data, or to discard it.

// DataDirs is the reply to GET /skep/volume-data: all data of volumes, on all nodes.
type DataDirs struct {
	Now     time.Time
	Pieces  []DataDir
	Unheard []Unheard `json:",omitzero"`
}

// Unheard is a node that has not said what it has.
type Unheard struct{ Node, Why string }

// DataDir is a directory with data of a volume.
type DataDir struct {
	// ID names it in skep volume promote. It stays the same while the directory stays on its node.
	ID string
	// Volume is the name of the volume that it belongs or belonged to.
	Volume, Node, NodeID string
	Kind                 DataDirKind
	// Local is the name under which a container on the node can mount it, if any.
	Local string `json:",omitzero"`
	// Whole is set if it can be used. Taken is the instant that it shows, if it is a copy.
	Whole bool
	Taken time.Time `json:",omitzero"`
	// Size and Files are -1 if they are unknown. LastWrite is the latest modification of a file.
	Size, Files int64
	LastWrite   time.Time `json:",omitzero"`
	// Recorded is set if the node has not answered, so that this is only what the swarm remembers.
	Recorded bool `json:",omitzero"`
}

// DataDirKind is what a data directory is to its volume.
type DataDirKind string

// The kinds.
const (
	DataDirHome    DataDirKind = "home"
	DataDirStandby DataDirKind = "standby"
	// DataDirArriving is the target of a move, and Unpacked a backup that is being restored.
	DataDirArriving DataDirKind = "arriving"
	DataDirUnpacked DataDirKind = "unpacked backup"
	DataDirMirror   DataDirKind = "mirror"
	DataDirSetAside DataDirKind = "set aside"
	// DataDirEarlier is a state that a standby once had, and DataDirBeforeLoss one that stays until a user discards it.
	DataDirEarlier    DataDirKind = "earlier"
	DataDirBeforeLoss DataDirKind = "before a loss"
	// DataDirLeftBehind is a directory that a move or a task has left, or a standby that is no longer needed.
	DataDirLeftBehind DataDirKind = "left behind"
	// DataDirOfFormerSwarm is data of a volume that this swarm has no record of.
	DataDirOfFormerSwarm DataDirKind = "former swarm"
	DataDirLocal         DataDirKind = "local"
)

// VolumeHoldersPath is the route for the nodes that have the local volumes in the parameters name.
const VolumeHoldersPath = "/skep/volume-holders"

// VolumeHolders is its reply.
type VolumeHolders struct {
	// Nodes has the IDs of the nodes that have a local volume, by its name.
	Nodes map[string][]string
	// Unheard are the IDs of the nodes that have not answered.
	Unheard []string `json:",omitzero"`
}

// CloneRequest asks for a new volume with a copy of an earlier state, or of data that was set aside.
type CloneRequest struct {
	// Name is that of the new volume.
	Name string
}
