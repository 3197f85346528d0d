package volumes

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/containerd/errdefs"

	"skep/store/descent"
	"skep/store/errkind"
)

// SwarmDriver is the driver that the swarm's volumes show.
const SwarmDriver = "skep"

const (
	// hiddenDir has a directory for each ID, with the volume's copy, unpacked backup and mirror.
	hiddenDir = ".swarm"
	mirrorDir = "mirror"
	// workDir lies beside the data of a copy. Package treesync keeps its journal there.
	workDir = dataDir + ".sync"
	// keepFile marks a directory that is not to be pruned, also if its metadata are lost.
	keepFile = ".skep-keep"
)

// RestoringFile may lie beside the data of an unpacked backup that is not whole.
const RestoringFile = "restoring"

// Ref names a swarm volume at an epoch.
type Ref struct {
	ID, Name string
	Epoch    uint64
}

// Role is what a directory is to a swarm volume.
type Role string

// The roles. Only a home, closed or not, is among the node's volumes.
const (
	Home     Role = "home"
	Closed   Role = "closed"
	Copy     Role = "copy"
	Unpacked Role = "unpacked"
)

func (r Role) hidden() bool { return r == Copy || r == Unpacked }

// claim is the part of the metadata that makes a directory the swarm's.
type claim struct {
	ID    string
	Epoch uint64
	Role  Role
	Taken int64 `json:",omitempty"`
	// Lineage is empty for data that is not whole, and a stored claim may have none; see [descent.Lineage].
	Lineage descent.Lineage `json:",omitempty"`
	// Sent is the latest instant that a home has handed to a copy or a backup, or when its epoch began.
	Sent int64 `json:",omitempty"`
	// LeftEmpty is set if a home had no data when a task last left it, or when it was last copied or confirmed.
	// It may then be empty without having lost any.
	LeftEmpty bool `json:",omitempty"`
	// Seal is set for a home from the last sync of a shutdown until its next writer.
	Seal Seal `json:",omitzero"`
	// Departed is set for a home that was confirmed when the node last left a swarm.
	Departed bool `json:",omitempty"`
}

// Held is a directory of a swarm volume.
type Held struct {
	Ref
	Role Role
	// Taken is the instant that a copy or an unpacked backup shows; 0 while it is not whole.
	Taken int64
	// Lineage, Sent, LeftEmpty and Seal are those of the directory's claim.
	Lineage   descent.Lineage
	Sent      int64
	LeftEmpty bool
	Seal      Seal
	// Data is the directory with the files. Work, beside it, may be made by whoever fills a copy,
	// and is deleted when the copy becomes a home.
	Data, Work string
}

// index answers what the node has of the swarm's volumes, without the store's lock.
type index struct {
	held     atomic.Pointer[[]Held]
	diverged atomic.Pointer[map[string]string]
	replaced atomic.Pointer[map[string]bool]
}

// Held returns the directories of the swarm's volumes. It never waits.
func (x *index) Held() []Held { return slices.Clone(*x.held.Load()) }

// Find returns the directory that has a role for exactly the epoch of ref.
func (x *index) Find(ref Ref, role Role) (Held, error) {
	h, ok := x.Slot(ref.ID, role)
	switch {
	case !ok:
		return h, errkind.Errorf(errdefs.ErrNotFound, "this node does not have volume %s", ref.Name)
	case h.Ref != ref || h.Role != role:
		return h, contradicts(h, ref, role)
	}
	return h, nil
}

// Slot returns the node's directory of a volume, in any epoch. A node has at most two: an unpacked backup,
// which the role [Unpacked] selects, and a home, closed home or copy, which any other role selects.
func (x *index) Slot(id string, role Role) (Held, bool) {
	for _, h := range *x.held.Load() {
		if h.ID == id && (h.Role == Unpacked) == (role == Unpacked) {
			return h, true
		}
	}
	return Held{}, false
}

// Dir returns the directory that holds all volumes.
func (d *disk) Dir() string { return d.dir }

// Mirror returns where the home of a volume may keep a mirror, which is deleted with the home.
func (d *disk) Mirror(id string) string { return filepath.Join(d.dir, hiddenDir, id, mirrorDir) }

// Diverged returns the names of the volumes that were set aside, with the names that they had.
func (x *index) Diverged() map[string]string { return *x.diverged.Load() }

// Replaced reports whether a volume was set aside because a user chose other data.
func (x *index) Replaced(name string) bool { return (*x.replaced.Load())[name] }

// placeOf returns the directory in which metadata belong.
func (d *disk) placeOf(n metadata) string {
	if c := n.Swarm; c != nil && c.Role.hidden() {
		return filepath.Join(d.dir, hiddenDir, c.ID, string(c.Role))
	}
	return filepath.Join(d.dir, n.Name)
}

// as returns the metadata with another claim.
func (n metadata) as(ref Ref, role Role, taken int64, lineage descent.Lineage) metadata {
	n.Name = ref.Name
	n.DivergedFrom = ""
	n.Replaced = false
	n.Was = nil
	n.Restored = false
	n.BeforeLoss = false
	n.Swarm = &claim{ID: ref.ID, Epoch: ref.Epoch, Role: role, Taken: taken, Lineage: lineage}
	return n
}

// lastClaim returns the claim that a directory has, or had before it was set aside. It is empty if
// the directory was never the swarm's.
func (n metadata) lastClaim() claim {
	if c := cmp.Or(n.Swarm, n.Was); c != nil {
		return *c
	}
	return claim{}
}

// ValidName reports whether a volume may have a name.
func ValidName(name string) bool { return valid(name) }

// check refuses names that would lead out of the store's directory.
func (r Ref) check() error {
	if !valid(r.ID) || !valid(r.Name) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid volume %q with the ID %q", r.Name, r.ID)
	}
	return nil
}

func contradicts(h Held, ref Ref, role Role) error {
	return refuse("the request does not match volume %s on this node: the node has it as %s in epoch %d, but the request expects it as %s in epoch %d", h.Name, h.Role, h.Epoch, role, ref.Epoch)
}

func refuse(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrFailedPrecondition, format, args...)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Empty reports whether the directory has no files.
func (h Held) Empty() bool { return !hasFiles(h.Data) }

// hasData reports whether a volume's directory has files, or may have.
func hasData(dir string) bool { return hasFiles(filepath.Join(dir, dataDir)) }

func hasFiles(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return !os.IsNotExist(err)
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return !errors.Is(err, io.EOF) // a directory that cannot be listed may have files
}
