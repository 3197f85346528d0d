package managerrole

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/fxamacker/cbor/v2"

	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/unlockkey"
)

// origin is the first value in a backup's stream. A saved snapshot follows it.
type origin struct {
	Made int64  `cbor:"made"` // Unix seconds
	Node string `cbor:"node"`
	// Certificate and Key are that node's, in PEM, if the swarm has an external CA: it
	// signs only for managers.
	Certificate []byte      `cbor:"certificate,omitempty"`
	Key         seal.Secret `cbor:"key,omitempty"`
	backup.Origin
}

// WriteBackup writes a backup of snap, made by the manager whose identity is st. Without a passphrase
// it is sealed with the unlock key.
func WriteBackup(w io.Writer, snap *store.Snapshot, st identity.State, passphrase seal.Secret, in backup.Origin) error {
	if snap.Rehearsal() {
		return errkind.Errorf(errdefs.ErrConflict, "this swarm is a restore test (--rehearse), and cannot be backed up: back up the real swarm")
	}
	if len(passphrase) == 0 && unlockkey.Pending(snap.Cluster()) {
		return errkind.Errorf(errdefs.ErrConflict, "nobody has fetched the swarm's new unlock key, so nobody could decrypt the backup: run 'skep swarm unlock-key' first, or use a passphrase")
	}
	kind, key, err := backupKey(passphrase, snap.Cluster().UnlockKey)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	from := origin{Made: time.Now().Unix(), Node: st.NodeID, Origin: in}
	if len(snap.Cluster().Spec.CAConfig.ExternalCAs) > 0 {
		from.Certificate, from.Key = st.Certificate, st.Key
	}
	sealed, err := backup.NewWriter(w, kind, key)
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if err = errors.Join(cbor.NewEncoder(sealed).Encode(from), snap.Save(sealed)); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return sealed.Close()
}

// backupKey chooses the key of a new backup.
func backupKey(passphrase, unlockKey seal.Secret) (backup.Kind, seal.Secret, error) {
	switch {
	case len(passphrase) > 0:
		return backup.Passphrase, passphrase, backup.CheckPassphrase(passphrase)
	case len(unlockKey) > 0:
		return backup.UnlockKey, seal.Secret(identity.FormatUnlockKey(unlockKey)), nil
	}
	return "", nil, errors.New("the swarm has no unlock key, so the backup needs a passphrase. If autolock is on, 'skep swarm unlock-key' creates that key")
}

// Backup is the content of a backup.
type Backup struct {
	origin
	state *store.Store
	// hasUnlockKey is set if the user has opened the backup with its swarm's unlock key, and not with a passphrase.
	hasUnlockKey bool
	// HasVolume reports whether the machine that is to restore it has a local volume. It may be nil.
	HasVolume func(name string) bool
}

// ReadBackup reads and verifies a whole backup.
func ReadBackup(r io.Reader, key seal.Secret) (*Backup, error) {
	plain, err := backup.NewReader(r, key)
	if err != nil {
		return nil, err
	}
	b := &Backup{state: store.New()}
	first := cbor.NewDecoder(plain)
	if err = first.Decode(&b.origin); err != nil {
		return nil, err
	}
	if err = b.state.Restore(io.MultiReader(first.Buffered(), plain)); err != nil {
		return nil, err
	}
	snap := b.state.Snapshot()
	if _, ok := snap.Nodes.Get(b.Node); !ok || snap.Cluster() == nil {
		return nil, seal.ErrDamaged
	}
	given, err := identity.ParseUnlockKey(string(key))
	b.hasUnlockKey = err == nil && bytes.Equal(given, snap.Cluster().UnlockKey)
	return b, nil
}

// Summary describes the backup to its user.
func (b *Backup) Summary() backup.Summary {
	snap := b.state.Snapshot()
	s := backup.Summary{
		Swarm: snap.Cluster().ID, Made: time.Unix(b.Made, 0).UTC(), Autolock: len(snap.Cluster().UnlockKey) > 0,
		Nodes: snap.Nodes.Len(), Services: snap.Services.Len(), Networks: snap.Networks.Len(),
		Secrets: snap.Secrets.Len(), Configs: snap.Configs.Len(), Images: b.Images,
	}
	for _, p := range ManagersOf(snap) {
		s.Managers = append(s.Managers, describeManager(snap, p.NodeID, p.Addr))
	}
	for v := range snap.Volumes.All() {
		switch {
		case v.Home == "" || v.Removing:
		case v.Target == "":
			s.Unprotected = append(s.Unprotected, v.Name)
		default:
			s.Volumes = append(s.Volumes, v.Name)
		}
	}
	slices.Sort(s.Volumes)
	slices.Sort(s.Unprotected)
	return s
}

func describeManager(snap *store.Snapshot, id, addr string) backup.Manager {
	n, _ := snap.Nodes.Get(id)
	return backup.Manager{ID: id, Hostname: n.Description.Hostname, Addr: addr}
}
