package volumes

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"skep/store"
	"skep/store/descent"
	"skep/store/object"
)

// Several nodes can have data of one volume: its home, standby copies, and directories left over from
// earlier failures. This file describes these directories, and ranks them when one has to be promoted.

// Role is the purpose that a directory has for a volume.
type Role string

// The roles. A node has at most one of Home, Closed and Copy for a volume.
const (
	// Home is the directory that tasks mount.
	Home Role = "home"
	// Closed is a home that was closed for a move. Tasks cannot mount it.
	Closed Role = "closed"
	// Copy is a standby copy, the target of a move, or the home that a move has left.
	Copy Role = "copy"
	// Unpacked is a backup that is being restored.
	Unpacked Role = "unpacked"
	// Mirror is the last snapshot of a home.
	Mirror Role = "mirror"
	// Earlier is an older state of a copy, with the epoch, time and lineage that the copy had then.
	Earlier Role = "earlier"
	// Aside is a local volume with data that was set aside.
	Aside Role = "aside"
	// Local is any other local volume.
	Local Role = "local"
)

// DataDir is one directory with volume data on one node, as that node reports it. It is a row of
// "skep volume ls --all", and a candidate for a promotion. Nodes exchange it as JSON, so the names of its
// fields are a format.
type DataDir struct {
	// Node is the ID of the node that has the directory.
	Node string `json:"-"`
	// Key identifies the directory on that node. It is empty if the node has not reported one.
	Key  string
	Role Role
	// ID, Name and Epoch identify the volume that the directory belongs to, or last belonged to. ID is
	// empty if the disk does not record it.
	ID, Name string
	Epoch    uint64
	// Lineage is the history of the data; see package descent. A directory may have none.
	Lineage descent.Lineage
	// Volume is the name under which a container on the node can mount the directory, if any.
	Volume string
	// Whole is set if the data is consistent: the directory is a complete snapshot, or is in use. An
	// interrupted copy is not whole.
	Whole bool
	// Taken is the time of that snapshot in Unix nanoseconds, or 0 if it is unknown.
	Taken int64
	// Empty is set if the directory has no files.
	Empty bool
	// BeforeLoss is set for an earlier state that was set aside because the volume lost most of its data.
	BeforeLoss bool `json:",omitzero"`
	// Shrinks is set for a copy that is not being updated, because the update would delete most of its files.
	Shrinks bool
	// Size and Files are -1 unless the directory was measured. If it was, Written is the time of its last
	// modification.
	Size, Files, Written int64
}

// Handle returns the short ID by which users refer to a data directory.
func (d *DataDir) Handle() string {
	key := cmp.Or(d.Key, d.ID+" "+string(d.Role))
	sum := sha256.Sum256([]byte(d.Node + " " + key))
	return hex.EncodeToString(sum[:4])
}

// Serves reports whether the swarm currently uses d for v, as its home or as a copy.
func (d *DataDir) Serves(v *object.Volume) bool {
	return d.ID == v.ID && d.isHomeOrCopy()
}

func (d *DataDir) isHomeOrCopy() bool { return d.Role == Home || d.Role == Closed || d.Role == Copy }

// isHomeOf reports whether d is the home of v, according to v's record.
func (d *DataDir) isHomeOf(v *object.Volume) bool {
	return d.Serves(v) && d.Node == v.Home && d.Role != Copy
}

// continues reports whether d has writes that other has missed. It is false if d has lost most of
// other's files, because those writes may then be an accidental deletion.
func (d *DataDir) continues(other DataDir) bool {
	measured := d.Files >= 0
	lostFiles := measured && LosesMost(other.Files, d.Files, d.Files)
	return descent.Misses(other.Lineage, d.Lineage) && !lostFiles
}

// Recorded returns the data directories that a node should have according to the volumes' records. Callers use it
// for a node that cannot be asked.
func Recorded(s *store.Snapshot, node string) (dirs []DataDir) {
	for v := range s.Volumes.All() {
		d := DataDir{Node: node, ID: v.ID, Name: v.Name, Size: -1, Files: -1}
		if c := CopyOn(v, node); c != nil {
			d.Role = Copy
			d.Epoch = c.Epoch
			d.Shrinks = c.Shrinks
			d.Whole = c.Taken != 0
			d.Taken = c.Taken
			dirs = append(dirs, d)
		} else if v.Home == node || v.Rival == node {
			d.Role = Home
			d.Epoch = v.Epoch
			d.Volume = v.Name
			d.Whole = true
			d.Size = v.Size
			d.Files = v.Files
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// LosesMost reports whether a change removes most of a directory's files. before and after are the
// numbers of files, and kept is how many exist both before and after.
func LosesMost(before, after, kept int64) bool {
	// Losing one or two files is normal as long as others stay: SQLite removes two of its three when it stops.
	const few = 2
	halved := after*2 < before && before-after > few
	replaced := kept == 0 && after < before
	return halved || replaced
}

// newest returns the candidate that a user most probably wants as the data of v. candidates must not be
// empty. all has the volume's data directories on every node, including those that are not candidates.
func newest(v *object.Volume, candidates, all []DataDir) DataDir {
	candidates = preferIntact(v, candidates, all)
	latest := slices.DeleteFunc(slices.Clone(candidates), func(d DataDir) bool {
		return slices.ContainsFunc(candidates, func(other DataDir) bool { return supersedes(v, other, d, all) })
	})
	if len(latest) == 0 {
		// Every candidate is superseded by another, which takes damaged lineages.
		latest = candidates
	}
	return slices.MaxFunc(latest, func(a, b DataDir) int { return preference(v, &a, &b) })
}

// preferIntact returns the candidates that still have their files, or all candidates if none has.
// Lineages cannot decide this: a deletion is a write, so a home that has lost its files counts as newer
// than the copy that still has them.
func preferIntact(v *object.Volume, candidates, all []DataDir) []DataDir {
	// A copy that refuses to shrink shows that the home has lost most of its files.
	homeLostFiles := slices.ContainsFunc(all, func(d DataDir) bool { return d.Serves(v) && d.Shrinks })
	intact := slices.DeleteFunc(slices.Clone(candidates), func(d DataDir) bool {
		isShrunkHome := homeLostFiles && d.isHomeOf(v)
		return d.Empty || isShrunkHome
	})
	if len(intact) == 0 {
		return candidates
	}
	return intact
}

// supersedes reports whether newer has later data of v than older, so that older should not be proposed.
func supersedes(v *object.Volume, newer, older DataDir, all []DataDir) bool {
	if descent.Compare(older.Lineage, newer.Lineage) == descent.Ancestor {
		return true
	}
	if v.Doubt != object.DoubtBehind {
		return false
	}
	// The home has come back with an older disk. If tasks have run on it since, it has diverged from the
	// data directory with the lost writes, and is not its ancestor. That directory still wins, because those writes are
	// the reason why the user is asked. Epochs do not help: a home that joins again gets a new one.
	copyAgainstHome := older.isHomeOf(v) && newer.Serves(v)
	asideAgainstCurrent := older.Serves(v) && coversAside(v, newer, all)
	return (copyAgainstHome || asideAgainstCurrent) && newer.continues(older)
}

// coversAside reports whether d contains data that was set aside from v, or from another volume of v's
// name. Either d is that data itself, or it has continued from that data under another record.
func coversAside(v *object.Volume, d DataDir, all []DataDir) bool {
	if d.Serves(v) {
		return false
	}
	return slices.ContainsFunc(all, func(aside DataDir) bool {
		sameVolume := aside.ID == v.ID || aside.Name == v.Name
		isOwnAside := aside.Role == Aside && sameVolume
		return isOwnAside && descent.Covers(d.Lineage, aside.Lineage)
	})
}

// preference compares two data directories of which neither supersedes the other. It is positive if a is the better
// data for v. The first criterion that tells them apart decides.
func preference(v *object.Volume, a, b *DataDir) int {
	sameVolume := a.ID == b.ID
	haveLineages := a.Lineage != "" && b.Lineage != ""

	// The data directory that a user has chosen more recently wins.
	var byChoice int
	if sameVolume && haveLineages {
		byChoice = cmp.Compare(descent.Choice(a.Lineage, b.Lineage), descent.Choice(b.Lineage, a.Lineage))
	}

	// The higher epoch wins, unless each data directory has writes that the other lacks. A home that has come back
	// with an older disk can get a new epoch, for example when a move fails.
	var byEpoch int
	diverged := descent.Misses(a.Lineage, b.Lineage) && descent.Misses(b.Lineage, a.Lineage)
	if sameVolume && !diverged {
		byEpoch = cmp.Compare(a.Epoch, b.Epoch)
	}

	// If the volume has an error, its home loses. The home's disk may have gone back in time, so a recent
	// write does not show that it has the newest data.
	var byDoubt int
	historiesDiffer := haveLineages && a.Lineage != b.Lineage
	if v.Error != "" && historiesDiffer {
		byDoubt = compareBool(!a.isHomeOf(v), !b.isHomeOf(v))
	}

	return cmp.Or(
		byChoice,
		compareBool(a.Serves(v), b.Serves(v)), // data in use beats leftovers
		byEpoch,
		byDoubt,
		cmp.Compare(a.Written, b.Written),
		compareBool(a.Role != Copy, b.Role != Copy), // a home has everything that it has sent to a copy
		cmp.Compare(a.Taken, b.Taken),
	)
}

// compareBool is [cmp.Compare] for booleans, with true greater than false.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	default:
		return -1
	}
}
