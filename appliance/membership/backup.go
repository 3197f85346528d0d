package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"github.com/fxamacker/cbor/v2"

	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
)

// origin is the first value in a backup's stream. A saved snapshot follows it.
type origin struct {
	Made int64  `cbor:"made"` // Unix seconds
	Node string `cbor:"node"`
	// Certificate and Key are that node's, in PEM, if the swarm has an external CA: it
	// signs only for managers.
	Certificate []byte      `cbor:"certificate,omitempty"`
	Key         seal.Secret `cbor:"key,omitempty"`
}

// Backup writes the swarm's state, with every acknowledged change. Without a passphrase
// it is sealed with the unlock key.
func (m *Membership) Backup(ctx context.Context, w io.Writer, passphrase seal.Secret) error {
	p, err := m.Store(ctx)
	if err != nil {
		return err
	}
	snap, st := p.Snapshot(), m.cfg.Keys.State()
	kind, key, err := backupKey(passphrase, snap.Cluster().UnlockKey)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	from := origin{Made: time.Now().Unix(), Node: st.NodeID}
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
	return "", nil, errors.New("the swarm has no unlock key, so the backup needs a passphrase")
}

// savedSwarm is the content of a backup.
type savedSwarm struct {
	origin
	state *store.Store
}

// readBackup reads and verifies a whole backup.
func readBackup(r io.Reader, key seal.Secret) (*savedSwarm, error) {
	plain, err := backup.NewReader(r, key)
	if err != nil {
		return nil, err
	}
	b := &savedSwarm{state: store.New()}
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
	return b, nil
}

func (b *savedSwarm) summary() backup.Summary {
	snap := b.state.Snapshot()
	s := backup.Summary{
		Swarm: snap.Cluster().ID, Made: time.Unix(b.Made, 0).UTC(), Autolock: len(snap.Cluster().UnlockKey) > 0,
		Nodes: snap.Nodes.Len(), Services: snap.Services.Len(), Networks: snap.Networks.Len(),
		Secrets: snap.Secrets.Len(), Configs: snap.Configs.Len(),
	}
	for _, p := range managersOf(snap) {
		s.Managers = append(s.Managers, describeManager(snap, p.NodeID, p.Addr))
	}
	return s
}

func describeManager(snap *store.Snapshot, id, addr string) backup.Manager {
	n, _ := snap.Nodes.Get(id)
	return backup.Manager{ID: id, Hostname: n.Description.Hostname, Addr: addr}
}
