// Package room manages a node's disk space. It decides what the node deletes when a disk fills up, and keeps builds,
// pulls and volume copies from using the space that tasks need.
//
// Each subsystem offers the data that it can do without, such as build cache or old logs, as a [Spare]. One pure
// function, [Next], chooses which of them to delete, and the [Owner] deletes it. Data that no subsystem offers is never
// deleted.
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

// Reserve is the free space that builds, pulls and copies leave to the tasks.
func (s Space) Reserve() int64 { return 2 * s.Floor() }

// Margin is the one threshold for deleting and for warning: below it the node deletes spares, and status warns if that
// is not enough. It is above the reserve, so that the warning comes before builds, pulls and copies fail.
func (s Space) Margin() int64 { return s.Reserve() + s.Floor()/2 }

// comfort is the free space that the node keeps if that costs only idle spares which it can get again.
func (s Space) comfort() int64 { return max(s.Size/5, s.Margin()) }

// forImages is the room beside the reserve into which most images fit.
func (s Space) forImages() int64 { return min(s.Size/10, 1<<30) }

// trifle is an amount that is not worth a deletion.
func (s Space) trifle() int64 { return s.Floor() / 32 }

// isTrifle reports whether spares with so many bytes and inodes are not worth a deletion. files is zero if it is unknown.
func (s Space) isTrifle(bytes, files int64) bool {
	if s.lacksInodes() && files > 0 {
		if freesInodes := files >= s.Files/1000; freesInodes {
			return false
		}
		if lacksOnlyInodes := s.Free >= s.Margin(); lacksOnlyInodes {
			return true
		}
	}
	return bytes < s.trifle()
}

func (s Space) lacksInodes() bool { return s.FreeFiles < s.Files/10 }

// usable returns the free bytes, or fewer if inodes run out first, so that the same thresholds hold for both. It is at
// the margin when 10% of the inodes are left, at the reserve with 2%, and at the floor with 1%.
func (s Space) usable() int64 {
	if !s.lacksInodes() {
		return s.Free
	}
	percent := 100 * float64(s.FreeFiles) / float64(s.Files)
	if percent < 2 {
		return min(s.Free, int64(float64(s.Floor())*percent))
	}
	return min(s.Free, s.Reserve()+int64(float64(s.Margin()-s.Reserve())*(percent-2)/8))
}
