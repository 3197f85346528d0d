package raftlog

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"skep/pki/seal"
	"skep/store/durable"
)

// resealBatch is the number of entries that are resealed at a time. Writers of
// the log wait for one batch.
const resealBatch = 256

// Reseal seals everything on the disk with the key that is active when it is
// called, while the log is in use. When it returns nil, the files need no other
// key. After a crash or an error everything is still readable with the older
// keys, and Reseal can be called again.
func Reseal(ctx context.Context, l *Log, s *Snapshots) error {
	if err := l.reseal(ctx); err != nil {
		return fmt.Errorf("re-encrypt raft log: %w", err)
	}
	if err := s.reseal(ctx); err != nil {
		return fmt.Errorf("re-encrypt snapshots: %w", err)
	}
	if err := errors.Join(l.current(ctx), s.current()); err != nil {
		return fmt.Errorf("re-encrypt: %w", err)
	}
	return nil
}

// errOldKey is returned if something is still sealed with an older key.
var errOldKey = errors.New("encrypted with an older key")

func (l *Log) reseal(ctx context.Context) error {
	for next := uint64(0); ; {
		if err := ctx.Err(); err != nil {
			return err
		}
		done, err := l.resealFrom(&next)
		if done || err != nil {
			return err
		}
	}
}

// resealFrom reseals a batch of entries. After the last one it reseals the bounds
// and the vote.
func (l *Log) resealFrom(next *uint64) (done bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err = l.health.run("re-encrypt log entries", func() error {
		*next = max(*next, l.bounds.First)
		var batch []*raft.Log
		for ; *next <= l.bounds.Last && len(batch) < resealBatch; *next++ {
			e, err := l.resealed(*next)
			if err != nil {
				return err
			}
			if e != nil {
				batch = append(batch, e)
			}
		}
		if done = *next > l.bounds.Last; done {
			switch head, err := l.resealed(boundsIndex); {
			case errors.Is(err, raft.ErrLogNotFound): // nothing was stored yet
			case err != nil:
				return err
			case head != nil:
				batch = append(batch, head)
			}
			if err := l.storeStable(l.stable); err != nil {
				return err
			}
		}
		if len(batch) == 0 {
			return nil
		}
		return l.inner.StoreLogs(batch)
	})
	return done, err
}

// resealed returns an entry sealed with the active key, or nil if it already is.
func (l *Log) resealed(index uint64) (*raft.Log, error) {
	var sealed raft.Log
	if err := l.inner.GetLog(index, &sealed); err != nil {
		return nil, err
	}
	if l.cfg.Keyring.Current(sealed.Data) {
		return nil, nil
	}
	plain, err := l.open(index)
	if err != nil {
		return nil, err
	}
	return l.seal(index, plain), nil
}

// current returns errOldKey if anything in the log needs another key than the
// active one.
func (l *Log) current(ctx context.Context) error {
	l.mu.RLock()
	bounds := l.bounds
	l.mu.RUnlock()
	for i := bounds.First; i <= bounds.Last; i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.currentAt(i); err != nil {
			return err
		}
	}
	if err := l.currentAt(boundsIndex); err != nil {
		return err
	}
	old := false
	l.mu.RLock()
	defer l.mu.RUnlock()
	err := l.health.run("check vote", func() error {
		sealed, err := l.inner.Get([]byte(stableKey))
		if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return nil
		}
		old = err == nil && !l.cfg.Keyring.Current(sealed)
		return err
	})
	if old {
		return fmt.Errorf("vote: %w", errOldKey)
	}
	return err
}

func (l *Log) currentAt(index uint64) error {
	old := false
	l.mu.RLock()
	defer l.mu.RUnlock()
	err := l.health.run("check log entry", func() error {
		e, err := l.resealed(index)
		if errors.Is(err, raft.ErrLogNotFound) { // deleted meanwhile
			return nil
		}
		old = e != nil
		return err
	})
	if old {
		return fmt.Errorf("entry %d: %w", index, errOldKey)
	}
	return err
}

func (s *Snapshots) reseal(ctx context.Context) error {
	// Wait for snapshots that are being written: they may use an older key.
	s.mu.Lock()
	open := slices.Collect(maps.Keys(s.sinks))
	s.mu.Unlock()
	for _, k := range open {
		select {
		case <-k.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	metas, err := s.List()
	if err != nil {
		return err
	}
	for _, m := range metas {
		if err := s.resealOne(ctx, m.ID); err != nil {
			return err
		}
	}
	return nil
}

// resealOne replaces a snapshot by a copy that is sealed with the active key.
func (s *Snapshots) resealOne(ctx context.Context, id string) error {
	current, err := s.currentOf(id)
	if current || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	part := s.path(id) + partSuffix
	if err := s.copyTo(ctx, id, part); err != nil {
		if s.wasReplaced(id, err) {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(ctx.Err(), os.Remove(part))
		}
		err = fmt.Errorf("copy snapshot: %w", err)
		if errors.Is(err, syscall.ENOSPC) { // the snapshot itself is intact, so only this attempt fails
			return errors.Join(err, os.Remove(part))
		}
		return s.health.fail(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := os.Stat(s.path(id)); errors.Is(err, os.ErrNotExist) {
		return os.Remove(part) // deleted, because there are newer ones
	}
	return s.health.run("replace snapshot", func() error {
		if err := os.Rename(part, s.path(id)); err != nil {
			return err
		}
		return durable.SyncDir(s.dir)
	})
}

func (s *Snapshots) copyTo(ctx context.Context, id, part string) (err error) {
	from, err := os.Open(s.path(id))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	plain, err := s.cfg.Keyring.NewReader(s.domain(id), bufio.NewReader(from))
	if err != nil {
		return damaged(err)
	}
	to, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	buf := bufio.NewWriterSize(to, 256<<10)
	sealed, err := s.cfg.Keyring.NewWriter(s.domain(id), buf)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sealed, &untilDone{ctx.Done(), plain}); err != nil {
		return damaged(err)
	}
	if err := sealed.Close(); err != nil {
		return err
	}
	if err := buf.Flush(); err != nil {
		return err
	}
	return to.Sync()
}

func (s *Snapshots) currentOf(id string) (bool, error) {
	f, err := os.Open(s.path(id))
	if err != nil {
		return false, err
	}
	header := make([]byte, seal.Overhead)
	_, err = io.ReadFull(f, header)
	return s.cfg.Keyring.Current(header), errors.Join(damaged(err), f.Close())
}

// current returns errOldKey if a snapshot, complete or not, needs another key
// than the active one.
func (s *Snapshots) current() error {
	names, err := filepath.Glob(filepath.Join(s.dir, "*"+snapshotSuffix))
	if err != nil {
		return err
	}
	for _, name := range names {
		id := filepath.Base(name[:len(name)-len(snapshotSuffix)])
		switch current, err := s.currentOf(id); {
		case errors.Is(err, os.ErrNotExist): // deleted meanwhile
		case err != nil:
			return err
		case !current:
			return fmt.Errorf("snapshot %s: %w", id, errOldKey)
		}
	}
	return nil
}

// untilDone reads until ctx ends.
type untilDone struct {
	done <-chan struct{}
	io.Reader
}

func (r *untilDone) Read(b []byte) (int, error) {
	select {
	case <-r.done:
		return 0, context.Canceled
	default:
		return r.Reader.Read(b)
	}
}
