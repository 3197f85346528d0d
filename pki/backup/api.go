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
	// Restored is the manager that this node has replaced, with its new address. It is nil
	// after a dry run.
	Restored *Manager `json:",omitempty"`
}

// Manager is a manager of a swarm.
type Manager struct {
	ID, Hostname string
	Addr         string // host:port
}
