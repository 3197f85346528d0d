package treesync

import (
	"errors"
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// ErrNoRoom is wrapped by the errors for a disk that is too full.
var ErrNoRoom = errors.New("not enough room")

// checkEvery is how many bytes are written between two looks at the disk.
const checkEvery = 8 << 20

// ReplicaRoom guards the reserve of a file system.
type ReplicaRoom struct {
	// Dir is any directory on it.
	Dir string
	// Reserve is what must stay free. If it is 0, that is twice what a manager needs to accept
	// changes; if it is negative, nothing.
	Reserve int64
	// GiveWay, if set, is called while room is lacking. It frees some, or reports false.
	GiveWay func() bool

	unchecked int64
}

// Free returns the free bytes, and how many of them are reserved.
func (r *ReplicaRoom) Free() (free, reserve int64, err error) {
	st, err := r.stat()
	if reserve = max(r.Reserve, 0); r.Reserve == 0 {
		reserve = 2 * int64(durable.SpaceForChanges(st.Blocks*uint64(st.Bsize)))
	}
	return int64(st.Bavail) * st.Bsize, reserve, err
}

func (r *ReplicaRoom) stat() (st unix.Statfs_t, err error) {
	if err = unix.Statfs(r.Dir, &st); err != nil {
		return st, &fs.PathError{Op: "statfs", Path: r.Dir, Err: err}
	}
	return st, nil
}

// Check fails unless need bytes fit beside the reserve.
func (r *ReplicaRoom) Check(need int64) error {
	free, reserve, err := r.Free()
	for err == nil && need > max(free-reserve, 0) && r.GiveWay != nil && r.GiveWay() {
		free, reserve, err = r.Free()
	}
	if err != nil || need <= max(free-reserve, 0) {
		return err
	}
	return fmt.Errorf("%w in %s: %s are needed and %s are free, of which %s are reserved for the node; free at least %s",
		ErrNoRoom, r.Dir, amount(need), amount(free), amount(min(reserve, free)), amount(need+reserve-free))
}

// Ample reports whether a tree fits twice, and the disk is then still not [Tight]. The second time is for the mirror
// that a copy needs once it is the home.
func (r *ReplicaRoom) Ample(tree Totals) bool {
	st, err := r.stat()
	margin := min(int64(st.Blocks)*st.Bsize/4, 10<<30)
	return err == nil && int64(st.Bavail)*st.Bsize-2*tree.Size >= margin && r.checkFiles(2*tree.Files) == nil
}

// checkFiles fails unless that many more files fit, and some for the node.
func (r *ReplicaRoom) checkFiles(need int64) error {
	st, err := r.stat()
	if err != nil || st.Files == 0 || need == 0 || uint64(need)+min(st.Files/100, 10_000) <= st.Ffree {
		return err
	}
	if r.GiveWay != nil && r.GiveWay() {
		return r.checkFiles(need)
	}
	return fmt.Errorf("%w in %s: %d inodes are needed and %d are free", ErrNoRoom, r.Dir, need, st.Ffree)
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
