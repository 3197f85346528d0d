package backup

import (
	"time"

	"skep/pki/seal"
)

// KeyHeader is the header of the admin API that carries a backup's passphrase or unlock
// key, in base64. The audit log has queries and hashes of bodies, but no headers.
const KeyHeader = "X-Skep-Backup-Key"

// RestoreOptions say how a backup is restored.
type RestoreOptions struct {
	Key seal.Secret
	// The addresses are those of docker swarm init.
	ListenAddr, AdvertiseAddr, DataPathAddr string
	// DryRun only reads the backup.
	DryRun bool
	// Rehearse restores a swarm that touches nothing outside this node.
	Rehearse bool
	// Target is the text of the backup target from which the backup was read, if it was. Secret names
	// the swarm's secret that it replaces. If that is empty, the backup decides.
	Target seal.Secret
	Secret string
	// LoadImages is called with the backup's images when the restore is sure to go ahead, before any
	// task can start. It may be nil.
	LoadImages func([]Image) []Outcome
}

// Summary describes a backup, and the result of restoring it.
type Summary struct {
	Swarm string // its ID
	Made  time.Time
	// Managers are the swarm's managers at that time.
	Managers []Manager
	Autolock bool

	Nodes, Services, Networks, Secrets, Configs int
	// Volumes are the names of the swarm's volumes that have data and a backup target, and
	// Unprotected those that have data and no target.
	Volumes, Unprotected []string `json:",omitempty"`
	// Images are those that no registry had. Only a backup in a target has any.
	Images []Image `json:",omitempty"`
	// Outcomes say what has come back and what has not, except for services and the swarm's volumes.
	Outcomes  []Outcome `json:",omitempty"`
	Rehearsal bool      `json:",omitempty"`
	// Restored is the manager that this node has replaced, with its new address. It is nil
	// after a dry run.
	Restored *Manager `json:",omitempty"`
}

// Manager is a manager of a swarm.
type Manager struct {
	ID, Hostname string
	Addr         string // host:port
}
