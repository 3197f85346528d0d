package guestagent

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// freezeLimit ends a freeze whose host has gone: every writer of the machine waits during it.
const freezeLimit = time.Minute

// The requests of ioctl(2), from linux/fs.h.
const (
	fiFreeze = 0xc0045877
	fiThaw   = 0xc0045878
)

// freezer freezes file systems for a limited time.
type freezer struct {
	limit time.Duration

	mu     sync.Mutex
	timer  *time.Timer // nil unless frozen
	frozen []*os.File  // kept open, so that thawing needs no access to them
}

// freeze freezes all file systems that can be frozen, or none. It returns their number.
func (f *freezer) freeze(mounts []string) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer != nil {
		return 0, errors.New("the file systems are frozen already")
	}
	for _, path := range slices.Backward(mounts) { // a later one may be a file on an earlier one
		if err := f.freezeOne(path); err != nil {
			f.thawLocked()
			return 0, fmt.Errorf("freeze %s: %w", path, err)
		}
	}
	f.timer = time.AfterFunc(f.limit, func() { f.thaw() })
	return len(f.frozen), nil
}

func (f *freezer) freezeOne(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	if err = unix.IoctlSetInt(int(dir.Fd()), fiFreeze, 0); err == nil {
		f.frozen = append(f.frozen, dir)
		return nil
	}
	_ = dir.Close()
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EBUSY) {
		return nil // it is in memory, or was frozen by another of its mount points
	}
	return err
}

// thaw returns the number of file systems that it thawed.
func (f *freezer) thaw() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.thawLocked()
}

func (f *freezer) thawLocked() (count int) {
	for _, dir := range slices.Backward(f.frozen) {
		if unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0) == nil {
			count++
		}
		_ = dir.Close()
	}
	if f.timer != nil {
		f.timer.Stop()
	}
	f.timer, f.frozen = nil, nil
	return count
}

func (f *freezer) status() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer != nil {
		return "frozen"
	}
	return "thawed"
}
