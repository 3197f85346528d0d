package api

import "time"

const (
	// MaxNodeFiles limits the files that are sent with a node file, in bytes.
	MaxNodeFiles = 2 << 20
	// MaxTrial is the usual and the longest time of a trial. The former file is back within
	// two minutes, also if that takes a restart.
	MaxTrial = 90 * time.Second
)

// NodeFile is the reply to GET /skep/node-file.
type NodeFile struct {
	Text string
	// Digest identifies the text with its secrets.
	Digest string
	// Note says why the node does not run with this text, if that is so.
	Note string `json:",omitempty"`
}

// NodeFileChange is the body of POST /skep/node-file. One of Text, Patch and Rollback is set.
type NodeFileChange struct {
	// Text is the new file, and Patch one that is merged into the present file.
	Text, Patch *string `json:",omitempty"`
	// Rollback is the number of a revision, or 0 for the one before the present file.
	Rollback *int `json:",omitempty"`
	// Name is what errors call the text.
	Name string `json:",omitempty"`
	// Base is the digest of the file that Text was made from. It may be empty.
	Base string `json:",omitempty"`
	// Files are files that the node file names, by the last element of their paths.
	Files map[string][]byte `json:",omitempty"`
	// Trial is how long the node waits for the confirmation; 0 means 90 seconds, which is also the limit.
	Trial  time.Duration `json:",omitempty"`
	DryRun bool          `json:",omitempty"`
	// Force accepts a Text that drops most of the present file, and a file with which the next boot would fail.
	Force bool `json:",omitempty"`
}

// KeyEffect says when a changed key takes effect.
type KeyEffect string

// The effects.
const (
	EffectAtOnce  KeyEffect = "at once"
	EffectRestart KeyEffect = "with a restart of the node's process; containers run on"
	EffectReboot  KeyEffect = "at the next reboot: skep os reboot"
	EffectReset   KeyEffect = "only after skep os reset, which removes all data"
	EffectNever   KeyEffect = "never: it acts only on a node that has not been in a swarm"
)

// KeyChange is a key of the node file whose value or whose files change.
type KeyChange struct {
	Key    string
	Effect KeyEffect
}

// NodeFilePlan is the reply to a [NodeFileChange].
type NodeFilePlan struct {
	// Diff is the difference of the texts, without secrets.
	Diff    string
	Changes []KeyChange
	// Files are the paths of the files that are written with the node file.
	Files []string
	// Trial is nil for a dry run, and if nothing changes.
	Trial *NodeFileTrial
	// From is the address at which the request arrived, and To are those that take its place,
	// both as in DOCKER_HOST. They are empty if the address stays.
	From string   `json:",omitempty"`
	To   []string `json:",omitempty"`
}

// NodeFileTrial is a change that the node takes back unless it is confirmed.
type NodeFileTrial struct {
	ID   string
	Left time.Duration
	// Waiting says why it cannot be confirmed yet. It is empty if it can.
	Waiting string `json:",omitempty"`
}

// NodeFileTrials is the reply to GET /skep/node-file/trial.
type NodeFileTrials struct {
	// Now is nil if no change is on trial.
	Now *NodeFileTrial
	// Last is the trial that ended last. It is zero after a start of the machine.
	Last TrialOutcome
}

// TrialOutcome is the end of a trial.
type TrialOutcome struct {
	ID string
	// Reason says why the change was taken back. It is empty if it was kept.
	Reason string
}

// NodeFileRevision is an item of the reply to GET /skep/node-file/history.
type NodeFileRevision struct {
	Number int
	Time   time.Time
	By     string
	// Good is set if the node has answered with it, and Current if the node runs with it.
	Good, Current bool
	// Keys are those that differ from the revision before.
	Keys []string
}
