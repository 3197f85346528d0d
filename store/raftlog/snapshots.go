package raftlog

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/raft"

	"skep/pki/seal"
	"skep/store/durable"
	"skep/store/ident"
	"skep/store/object"
)

// A snapshot is one sealed stream: the length of the metadata, the metadata, the
// state. Its file gets its name when it is complete on the disk.

const (
	snapshotSuffix = ".snap"
	partSuffix     = ".part"
	metaLimit      = 1 << 20
)

// Snapshots is a raft.SnapshotStore.
type Snapshots struct {
	cfg    *Config
	dir    string
	health *health
	log    *Log     // records the newest snapshot, so that its loss is noticed
	bad    []string // names of files that are not whole snapshots

	// mu is also held while files are listed or deleted, so that a listed file can be opened.
	mu    sync.Mutex
	sinks map[*sink]bool // snapshots that are being written; guarded by mu
}

// scrub reads every snapshot, and notes the files that are damaged or incomplete.
func (s *Snapshots) scrub() error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), snapshotSuffix); ok {
			err := s.verify(id)
			if err == nil {
				continue
			}
			if !errors.Is(err, ErrDamaged) {
				return fmt.Errorf("read snapshot: %w", err)
			}
			s.cfg.Logger.Error("found damaged snapshot", "snapshot", id, "err", err)
		}
		s.bad = append(s.bad, e.Name())
	}
	return nil
}

// removeBad deletes what scrub noted. Call it when the log has shown that it is not needed.
func (s *Snapshots) removeBad() (err error) {
	for _, name := range s.bad {
		err = errors.Join(err, os.Remove(filepath.Join(s.dir, name)))
	}
	return err
}

// newest returns the index of the newest snapshot, or 0 if there is none.
func (s *Snapshots) newest() uint64 {
	if metas, err := s.List(); err == nil && len(metas) > 0 {
		return metas[0].Index
	}
	return 0
}

func (s *Snapshots) path(id string) string { return filepath.Join(s.dir, id+snapshotSuffix) }

func (s *Snapshots) domain(id string) string {
	return seal.Domain("raft snapshot", s.cfg.ClusterID, s.cfg.NodeID, id)
}

// List implements raft.SnapshotStore. The newest snapshot is the first.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list()
}

// list needs mu.
func (s *Snapshots) list() ([]*raft.SnapshotMeta, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, s.health.fail(fmt.Errorf("list snapshots: %w", err))
	}
	var metas []*raft.SnapshotMeta
	for _, e := range entries {
		id, ok := strings.CutSuffix(e.Name(), snapshotSuffix)
		if !ok || slices.Contains(s.bad, e.Name()) {
			continue
		}
		meta, r, err := s.open(id)
		if err != nil {
			return nil, s.health.fail(fmt.Errorf("list snapshots: %w", err))
		}
		if err := r.Close(); err != nil {
			return nil, s.health.fail(fmt.Errorf("list snapshots: %w", err))
		}
		metas = append(metas, meta)
	}
	slices.SortFunc(metas, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term), strings.Compare(b.ID, a.ID))
	})
	return metas, nil
}

// Open implements raft.SnapshotStore. It verifies the whole snapshot first.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := s.health.check(); err != nil {
		return nil, nil, err
	}
	if err := s.verify(id); err != nil {
		return nil, nil, s.openError(id, err)
	}
	meta, r, err := s.open(id)
	if err != nil {
		return nil, nil, s.openError(id, err)
	}
	return meta, r, nil
}

// openError records a failure of the disk, unless the snapshot was replaced. Raft then lists them again.
func (s *Snapshots) openError(id string, err error) error {
	err = fmt.Errorf("open snapshot: %w", err)
	if s.wasReplaced(id, err) {
		return err
	}
	return s.health.fail(err)
}

// wasReplaced reports whether err says that a snapshot is gone, and there is a newer one. That happens if
// reap has run since the snapshot was listed.
func (s *Snapshots) wasReplaced(id string, err error) bool {
	var term, index uint64
	_, _ = fmt.Sscanf(id, "%d-%d-", &term, &index) // Create gives each ID this form
	return errors.Is(err, os.ErrNotExist) && index < s.newest()
}

type reader struct {
	io.Reader
	io.Closer
}

// open reads the metadata. The rest of the stream is the state.
func (s *Snapshots) open(id string) (_ *raft.SnapshotMeta, _ io.ReadCloser, err error) {
	f, err := os.Open(s.path(id))
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			_ = f.Close() // only read
		}
	}()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	r, err := s.cfg.Keyring.NewReader(s.domain(id), f)
	if err != nil {
		return nil, nil, damaged(err)
	}
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, nil, damaged(err)
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > metaLimit {
		return nil, nil, fmt.Errorf("%w: snapshot metadata of %d bytes", ErrDamaged, n)
	}
	plain := make([]byte, n)
	if _, err := io.ReadFull(r, plain); err != nil {
		return nil, nil, damaged(err)
	}
	meta := new(raft.SnapshotMeta)
	if err := decode(plain, meta); err != nil {
		return nil, nil, err
	}
	meta.Size = seal.PlainSize(info.Size()) - int64(len(length)) - int64(n)
	return meta, &reader{r, f}, nil
}

func (s *Snapshots) verify(id string) error {
	_, r, err := s.open(id)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return errors.Join(damaged(err), r.Close())
}

// damaged marks the errors that mean damage and not a failed read.
func damaged(err error) error {
	if errors.Is(err, seal.ErrDamaged) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: snapshot: %w", ErrDamaged, err)
	}
	return err
}

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%s", term, index, ident.NewID()), Index: index, Term: term,
		Configuration: conf, ConfigurationIndex: confIndex,
	}
	k := &sink{id: meta.ID, index: index, store: s, path: s.path(meta.ID) + partSuffix, ended: make(chan struct{})}
	// Register it before it gets its key, so that Reseal waits for it.
	s.mu.Lock()
	s.sinks[k] = true
	s.mu.Unlock()
	err := k.run("create snapshot", func() (err error) {
		plain, err := object.Encode(meta)
		if err != nil {
			return err
		}
		if k.file, err = os.OpenFile(k.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		k.buf = bufio.NewWriterSize(k.file, 256<<10)
		if k.sealed, err = s.cfg.Keyring.NewWriter(s.domain(meta.ID), k.buf); err != nil {
			return err
		}
		if _, err = k.sealed.Write(binary.BigEndian.AppendUint32(nil, uint32(len(plain)))); err == nil {
			_, err = k.sealed.Write(plain)
		}
		return err
	})
	if err != nil {
		k.end()
		return nil, err
	}
	return k, nil
}

// sink is a snapshot that is being written.
type sink struct {
	id, path string
	index    uint64
	store    *Snapshots
	file     *os.File
	buf      *bufio.Writer
	sealed   *seal.Writer
	done     bool
	ended    chan struct{}
}

// end removes the sink from those that are being written.
func (k *sink) end() {
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	delete(k.store.sinks, k)
	close(k.ended)
}

// run runs a step of writing the snapshot. A full disk fails only the snapshot, as long as
// its file has not got its name: the log still has everything.
func (k *sink) run(what string, do func() error) error {
	var spaceErr error
	err := k.store.health.run(what, func() error {
		err := do()
		if _, statErr := os.Stat(k.store.path(k.id)); statErr == nil || !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		spaceErr = fmt.Errorf("%s: %w", what, err)
		_ = os.Remove(k.path) // or the next start does
		return nil
	})
	return cmp.Or(err, spaceErr)
}

func (k *sink) ID() string { return k.id }

func (k *sink) Write(p []byte) (n int, err error) {
	err = k.run("write snapshot", func() error {
		n, err = k.sealed.Write(p)
		return err
	})
	return n, err
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	defer k.end()
	return errors.Join(k.file.Close(), os.Remove(k.path))
}

// Close implements raft.SnapshotSink. When it returns, the snapshot is durable.
func (k *sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	defer k.end()
	return k.run("finish snapshot", func() error {
		if err := k.sealed.Close(); err != nil {
			return errors.Join(err, k.file.Close())
		}
		if err := k.buf.Flush(); err != nil {
			return errors.Join(err, k.file.Close())
		}
		if err := k.file.Sync(); err != nil {
			return errors.Join(err, k.file.Close())
		}
		if err := k.file.Close(); err != nil {
			return err
		}
		if err := os.Rename(k.path, k.store.path(k.id)); err != nil {
			return err
		}
		if err := durable.SyncDir(k.store.dir); err != nil {
			return err
		}
		if err := k.store.log.SetUint64([]byte(notedKey), k.index); err != nil {
			return err
		}
		return k.store.reap()
	})
}

// reap deletes all but the newest snapshots.
func (s *Snapshots) reap() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, err := s.list()
	if err != nil {
		return err
	}
	retain := cmp.Or(s.cfg.Retain, 2)
	for _, m := range metas[min(retain, len(metas)):] {
		if err := os.Remove(s.path(m.ID)); err != nil {
			return err
		}
	}
	return nil
}
