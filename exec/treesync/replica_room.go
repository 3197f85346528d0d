package treesync

import (
	"errors"
	"fmt"

	"skep/exec/room"
)

// ErrNoRoom is wrapped by the errors for a disk that is too full.
var ErrNoRoom = errors.New("not enough disk space")

// checkEvery is how many bytes are written between two looks at the disk.
const checkEvery = 8 << 20

// ReplicaRoom guards the reserve of a file system.
type ReplicaRoom struct {
	// Dir is any directory on it.
	Dir string
	// Reserve is what must stay free. If it is 0, that is [room.Space.Reserve]; if it is negative, nothing.
	Reserve int64
	// GiveWay, if set, is called while room is lacking, with the bytes that must be free. It frees some, or reports false.
	GiveWay func(free int64) bool

	unchecked int64
}

// Free returns the free bytes, and how many of them are reserved.
func (r *ReplicaRoom) Free() (free, reserve int64, err error) {
	space, err := room.Measure(r.Dir)
	if r.Reserve == 0 {
		return space.Free, space.Reserve(), err
	}
	return space.Free, max(r.Reserve, 0), err
}

// ShortageError is [ErrNoRoom] with the bytes that would have to be free.
type ShortageError struct{ Free int64 }

func (ShortageError) Error() string { return ErrNoRoom.Error() }
func (ShortageError) Unwrap() error { return ErrNoRoom }

// Check fails unless need bytes fit beside the reserve.
func (r *ReplicaRoom) Check(need int64) error {
	free, reserve, err := r.Free()
	for err == nil && need > max(free-reserve, 0) && r.GiveWay != nil && r.GiveWay(need+reserve) {
		free, reserve, err = r.Free()
	}
	if err != nil || need <= max(free-reserve, 0) {
		return err
	}
	return fmt.Errorf("%w in %s: %s are needed and %s are free, of which %s are reserved for the node; free at least %s",
		ShortageError{Free: need + reserve}, r.Dir, amount(need), amount(free), amount(min(reserve, free)), amount(need+reserve-free))
}

// Ample reports whether the disk has more than its margin with that many more bytes and files.
func (r *ReplicaRoom) Ample(more Totals) bool {
	space, err := room.Measure(r.Dir)
	return err == nil && space.Free-more.Size >= space.Margin()+space.Floor() && r.checkFiles(more.Files) == nil
}

// checkFiles fails unless that many more files fit, and some for the node.
func (r *ReplicaRoom) checkFiles(need int64) error {
	space, err := room.Measure(r.Dir)
	unlimited := space.Files == 0
	fits := need == 0 || need+min(space.Files/100, 10_000) <= space.FreeFiles
	if err != nil || unlimited || fits {
		return err
	}
	if r.GiveWay != nil && r.GiveWay(space.Free+1) {
		return r.checkFiles(need)
	}
	return fmt.Errorf("%w in %s: %d inodes are needed and %d are free", ErrNoRoom, r.Dir, need, space.FreeFiles)
}

// Spend announces a write. It fails once the reserve is reached, which a check in advance cannot
// rule out: files grow, and others write to the disk too.
func (r *ReplicaRoom) Spend(bytes int64) error {
	if r.unchecked += bytes; r.unchecked < checkEvery {
		return nil
	}
	r.unchecked = 0
	return r.Check(checkEvery)
}

func amount(bytes int64) string {
	return fmt.Sprintf("%d bytes (%.1f MiB)", bytes, float64(bytes)/(1<<20))
}
