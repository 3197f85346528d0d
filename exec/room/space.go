// Package room decides what a node deletes when a disk fills up, and keeps builds, pulls and copies from taking the
// space that tasks need.
//
// Each part of the node offers what it can do without as a [Spare]. One pure function, [Next], chooses among all of
// them, and the [Owner] carries that out. What a part does not offer is never deleted.
package room

import (
	"io/fs"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// Space is the state of a file system.
type Space struct {
	// Size, Used and Free are in bytes. The blocks that only root may use are neither used nor free.
	Size, Used, Free int64
	// Files and FreeFiles count inodes. They are zero if the file system has no such limit.
	Files, FreeFiles int64

	id unix.Fsid
}

// Measure returns the state of the file system that has dir.
func Measure(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Space{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if st.Type == unix.BTRFS_SUPER_MAGIC {
		st.Fsid.Val[1] = 0 // it differs between subvolumes, which share their space
	}
	return Space{
		Size: int64(st.Blocks) * st.Bsize, Used: int64(st.Blocks-st.Bfree) * st.Bsize, Free: int64(st.Bavail) * st.Bsize,
		Files: int64(st.Files), FreeFiles: int64(st.Ffree), id: st.Fsid,
	}, nil
}

// SameDisk reports whether both are states of one file system.
func (s Space) SameDisk(other Space) bool { return s.id == other.id && s.Size == other.Size }

// Floor is the free space below which the disk counts as full. A manager takes no more changes then.
func (s Space) Floor() int64 { return int64(durable.SpaceForChanges(uint64(s.Size))) }

// Reserve is the free space that builds, pulls and copies leave to the tasks. Status warns below it.
func (s Space) Reserve() int64 { return 2 * s.Floor() }

// Margin is the free space that the node keeps by deleting spares. It is above the reserve, so that the node has done
// what it can before a user is warned.
func (s Space) Margin() int64 { return max(min(s.Size/8, 10<<30), s.Reserve()+s.Floor()/2) }

// comfort is the free space that the node keeps if that costs only idle spares which it can get again.
func (s Space) comfort() int64 { return max(s.Size/5, s.Margin()) }

// forImages is the room beside the reserve into which most images fit.
func (s Space) forImages() int64 { return min(s.Size/10, 1<<30) }

// trifle is an amount that is not worth a deletion.
func (s Space) trifle() int64 { return s.Floor() / 32 }

// usable returns the free bytes, or fewer if inodes run out first. It equals the floor when 1% of the inodes are left,
// at which status calls the disk full, too.
func (s Space) usable() int64 {
	if isScarce := s.FreeFiles < s.Files/10; isScarce {
		return min(s.Free, int64(float64(s.Floor())*100*float64(s.FreeFiles)/float64(s.Files)))
	}
	return s.Free
}
