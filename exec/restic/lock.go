package restic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/restic/repofile"
)

const (
	// staleAfter is the age at which restic, too, disregards a lock.
	staleAfter   = 30 * time.Minute
	refreshEvery = 4 * time.Minute
	// lostAfter is the age at which work under a lock is given up. The rest allows for clocks that differ.
	lostAfter = 20 * time.Minute
	// settleTime lets a rival's lock show in a listing that lags.
	settleTime = 200 * time.Millisecond
	// cleanupTime bounds what is removed after a failure or a cancellation.
	cleanupTime = 10 * time.Second
)

var errLockLost = errors.New("the lock on the repository could not be renewed")

// lock is a lock of ours.
type lock struct {
	repo     *Repository
	document repofile.Lock
	path     string
}

func (r *Repository) newLock(exclusive bool) *lock {
	host, _ := os.Hostname()
	return &lock{repo: r, document: repofile.Lock{Exclusive: exclusive, Hostname: host, Username: "skep", PID: os.Getpid(), Space: pidSpace()}}
}

// reading runs work that only reads. It writes a lock if it can, to keep removals from starting, but
// no lock stops it: the target may be full or read-only, and the holder of another lock may have died
// in the disaster. A removal that is under way can fail the read, but not falsify it.
func (r *Repository) reading(ctx context.Context, work func(context.Context) error) error {
	l := r.newLock(false)
	defer func() { r.discard(ctx, l.path) }()
	limited, cancel := context.WithTimeout(ctx, cleanupTime)
	err := l.write(limited)
	cancel()
	if err != nil {
		return work(ctx)
	}
	renewing, stop := context.WithCancel(ctx)
	var keeper sync.WaitGroup
	defer keeper.Wait()
	defer stop()
	keeper.Go(func() { _ = l.keep(renewing) })
	return work(ctx)
}

// locked runs work under a lock, and cancels it if the lock cannot be kept.
func (r *Repository) locked(ctx context.Context, exclusive bool, work func(context.Context) error) error {
	l := r.newLock(exclusive)
	defer func() { r.discard(ctx, l.path) }()
	if err := l.acquire(ctx); err != nil {
		return err
	}
	held, cancel := context.WithCancelCause(ctx)
	var keeper sync.WaitGroup
	defer keeper.Wait()
	defer cancel(nil)
	keeper.Go(func() { cancel(l.keep(held)) })
	return work(held)
}

// discard removes files that nothing needs, if it can.
func (r *Repository) discard(ctx context.Context, paths ...string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
	defer cancel()
	for _, path := range paths {
		if path != "" && r.store.Remove(ctx, path) != nil {
			return
		}
	}
}

// acquire writes before it looks, so at least one of two rivals sees the other.
func (l *lock) acquire(ctx context.Context) error {
	if err := l.write(ctx); err != nil {
		return err
	}
	if l.document.Exclusive {
		select {
		case <-time.After(settleTime):
		case <-ctx.Done():
		}
	}
	for {
		// A lock that has vanished may have been renewed under another name.
		if err := l.checkOthers(ctx); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		select {
		case <-time.After(settleTime):
		case <-ctx.Done():
		}
	}
}

func (l *lock) write(ctx context.Context) error {
	document := l.document
	document.Time = time.Now().Round(0) // Others judge it by the wall clock.
	f, err := l.repo.saveDocument(ctx, locksDir, document)
	if err != nil {
		l.repo.discard(ctx, f.Path)
		return err
	}
	l.repo.discard(ctx, l.path)
	l.document = document
	l.path = f.Path
	return nil
}

func (l *lock) checkOthers(ctx context.Context) error {
	files, err := l.repo.list(ctx, locksDir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Path == l.path || f.Size == 0 { // An upload that broke off can leave an empty file.
			continue
		}
		var other repofile.Lock
		if err = l.repo.loadDocument(ctx, f, &other); errors.Is(err, ErrDamaged) {
			err = l.repo.loadDocument(ctx, f, &other) // The first transfer may have been at fault.
		}
		if errors.Is(err, ErrDamaged) {
			continue // It would never expire. The holder of a lock that is in use replaces it within minutes.
		}
		if err != nil {
			return err
		}
		if stale(other, l.document) {
			l.repo.discard(ctx, f.Path)
		} else if other.Exclusive || l.document.Exclusive {
			return fmt.Errorf("%w by process %d on %q, as of %s; a lock that is not renewed expires after 30 minutes",
				ErrLocked, other.PID, other.Hostname, other.Time.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

func stale(other, ours repofile.Lock) bool {
	if ours.Time.Sub(other.Time) > staleAfter {
		return true
	}
	return ours.Space != "" && other.Space == ours.Space && other.PID > 0 && errors.Is(unix.Kill(other.PID, 0), unix.ESRCH)
}

// pidSpace identifies the processes that this one can see. A host name would not: two machines
// can have the same.
func pidSpace() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, readlinkErr := os.Readlink("/proc/self/ns/pid")
	if err != nil || readlinkErr != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + namespace
}

// keep renews the lock until ctx ends. It looks at the wall clock often, because timers stand
// still while a machine is suspended.
func (l *lock) keep(ctx context.Context) error {
	tick := time.NewTicker(5 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if age := time.Since(l.document.Time); age > lostAfter {
			return errLockLost
		} else if age > refreshEvery {
			_ = l.write(ctx) // The next tick tries again.
		}
	}
}
