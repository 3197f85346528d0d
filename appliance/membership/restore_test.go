package membership_test

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/unlockkey"
)

const passphrase = "correct horse battery staple"

func (n *node) snapshot() *store.Snapshot {
	n.t.Helper()
	s, err := n.Replica()
	if err != nil {
		n.t.Fatal(err)
	}
	return s
}

func (n *node) restore(file []byte) backup.Summary {
	n.t.Helper()
	s, err := n.Restore(n.t.Context(), bytes.NewReader(file), backup.RestoreOptions{Key: []byte(passphrase)})
	if err != nil {
		n.t.Fatal(err)
	}
	return s
}

func TestRestore_TakesBackNodesThatAreAheadOfTheBackup(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, m2, w1, late := w.add("m1"), w.add("m2"), w.add("w1"), w.add("late")
	m1.init()
	tokens := m1.tokens()
	m2.join(tokens.Manager, m1)
	w1.join(tokens.Worker, m1)
	var file bytes.Buffer
	if err := m1.Backup(t.Context(), &file, []byte(passphrase)); err != nil {
		t.Fatal(err)
	}
	saved, second, worker := m1.snapshot(), m2.NodeID(), w1.NodeID()
	late.join(tokens.Worker, m1)
	m1.edit("w1", func(n *object.Node) { n.Renew = saved.Index + 1 })
	w.until("renewed", func() bool {
		n, err := pki.Subject(w1.Identity().Certificate.Leaf)
		return err == nil && n.Generation > saved.Index
	})
	m1.shut()
	m2.shut()

	// An empty machine at the address of a manager that did not make the backup.
	m2.dir = t.TempDir()
	m2.start()
	if got := m2.restore(file.Bytes()).Restored.ID; got != second {
		t.Errorf("it has the ID %s, want %s, which workers expect at its address", got, second)
	}
	w.until("the worker is back", m2.sees("m1 worker down", "m2 manager ready reachable leader", "w1 worker ready"))
	w.until("the swarm knows its key", func() bool {
		n, _ := m2.snapshot().Nodes.Get(worker)
		return bytes.Equal(n.KeyHash, pki.KeyHash(w1.Identity().Certificate.Leaf))
	})
	w.until("it has the new epoch", func() bool { return w1.Identity().Epoch == m2.Identity().Epoch })
	w.until("the later node is refused", func() bool { return strings.Contains(late.Info(t.Context()).Error, "removed") })
	for _, key := range m2.snapshot().Cluster().IPsecKeys.Keys {
		if bytes.Equal(key, saved.Cluster().IPsecKeys.Keys[0]) {
			t.Error("an IPsec key of the backup is in use again")
		}
	}
	if _, err := m2.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	w.until("it has the next epoch", func() bool { return w1.Identity().Epoch == m2.Identity().Epoch })
	m2.shut()

	// The same backup again, at an address that the operator gives to the worker.
	b := w.add("b")
	b.restore(file.Bytes())
	// It is refused if the announcement came first.
	if err := w1.Join(t.Context(), swarm.JoinRequest{JoinToken: tokens.Worker, RemoteAddrs: []string{b.addr}}); !w1.Stats().Connected {
		t.Fatalf("no session after the join: %v", err)
	}
	w.until("the worker is back again", func() bool { return slices.Contains(b.seen(), "w1 worker ready") })
	if got := w1.NodeID(); got != worker {
		t.Errorf("the worker has the ID %s, want %s", got, worker)
	}
}

// People keep backups for longer than a version.
func TestRestore_ReadsFormat1(t *testing.T) {
	needs.Slow(t)
	file, err := os.ReadFile("testdata/format1.backup")
	if err != nil {
		t.Fatal(err)
	}
	n := (&world{T: t}).add("n")
	s, err := n.Restore(t.Context(), bytes.NewReader(file), backup.RestoreOptions{Key: []byte(passphrase), DryRun: true})
	if err != nil || s.Nodes != 5 || s.Services != 1 || len(s.Managers) != 3 || n.NodeID() != "" {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestRestore_LocksOnlyWithAKeyThatTheUserHas(t *testing.T) {
	w := &world{T: t}
	m1, key := w.add("m1"), seal.NewSecret()
	m1.init()
	m1.editCluster(func(s *store.Snapshot, c *object.Cluster) { unlockkey.Set(c, key, s.Index) })
	var withKey, withPassphrase bytes.Buffer
	if err := errors.Join(m1.Backup(t.Context(), &withKey, nil), m1.Backup(t.Context(), &withPassphrase, []byte(passphrase))); err != nil {
		t.Fatal(err)
	}
	for given, file := range map[string]*bytes.Buffer{identity.FormatUnlockKey(key): &withKey, passphrase: &withPassphrase} {
		m1.shut()
		m1.dir = t.TempDir()
		m1.start()
		if _, err := m1.Restore(t.Context(), file, backup.RestoreOptions{Key: []byte(given)}); err != nil {
			t.Fatal(err)
		}
		if isKept := bytes.Equal(m1.snapshot().Cluster().UnlockKey, key); isKept == (given == passphrase) {
			t.Errorf("with the passphrase %t, the key is kept: %t", given == passphrase, isKept)
		}
	}
}

func TestRecovery_KeepsAnUnlockKeyThatTheLogHasLost(t *testing.T) {
	w := &world{T: t}
	m1, ofDisk := w.add("m1"), seal.NewSecret()
	m1.init()
	m1.editCluster(func(s *store.Snapshot, c *object.Cluster) { unlockkey.Set(c, seal.NewSecret(), s.Index) })
	if err := m1.keys.Lock(ofDisk, m1.snapshot().Index+100); err != nil {
		t.Fatal(err)
	}
	if _, err := m1.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	w.until("the swarm has the key of the disk", func() bool { return bytes.Equal(m1.snapshot().Cluster().UnlockKey, ofDisk) })
}
