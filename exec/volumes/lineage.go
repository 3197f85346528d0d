package volumes

import (
	"time"

	"skep/store/descent"
)

// The leader finds the newest data of a volume by comparing the lineages of its directories (package descent). A lineage
// is a list of branches, each with a random name and a counter of steps. The home, which is the directory that tasks
// write to, takes a step whenever it is copied.
//
// The comparison fails if two disks take the same step with different data, as a disk and a restored image of it could.
// A process therefore continues only branches that it has begun itself, and otherwise begins a new one.

// maxDrift is by how much the wall clock may move against the monotonic one during a branch.
const maxDrift = 5 * time.Second

// ownBranch is a branch that this process has begun, and may therefore continue.
type ownBranch struct {
	name  string
	began time.Time
}

// interrupted reports whether the machine's clock has jumped since the branch began. A virtual
// machine may then have gone back to a snapshot that includes this process.
func (b ownBranch) interrupted(now time.Time) bool {
	monotonic := now.Sub(b.began)
	wall := now.Round(0).Sub(b.began.Round(0))
	return (wall - monotonic).Abs() > maxDrift
}

// ownBranches has such a branch for each home, by the volume's ID.
type ownBranches map[string]ownBranch

// begin returns the lineage from with a new branch, for the home of a volume. chosen says that a user has chosen this
// data. The caller holds mu.
func (all ownBranches) begin(id string, from descent.Lineage, chosen bool) descent.Lineage {
	b := ownBranch{name: randomName()[:16], began: time.Now()}
	all[id] = b
	if chosen {
		return from.Branch(b.name, b.began.UnixNano())
	}
	return from.Branch(b.name, 0)
}

// next returns the lineage that follows a home's. The caller holds mu.
func (all ownBranches) next(h Held) descent.Lineage {
	own, begun := all[h.ID]
	onOwnBranch := begun && own.name == h.Lineage.Tip()
	if onOwnBranch && !own.interrupted(time.Now()) {
		return h.Lineage.Step()
	}
	return all.begin(h.ID, h.Lineage, false)
}

// Found reports whether a home is still as this process found it on the disk, with no branch of its own. The disk may
// then be an image of any age.
func (s *Store) Found(h Held) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, begun := s.branches[h.ID]
	return !begun
}

// HandOut returns the lineage for a snapshot of a home that was taken at the time taken. The home itself advances one
// step further, and that is on its disk before any copy can have the snapshot. So an image of the disk from before this
// call is an ancestor of the snapshot, and one from after it has all of the snapshot's data.
func (s *Store) HandOut(ref Ref, taken int64) (snapshot descent.Lineage, err error) {
	bare := s.bare(ref)
	err = s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil {
			return err
		}
		snapshot = s.branches.next(h)
		old := s.metadataOf(h)
		updated := old.as(ref, Home, 0, snapshot.Step())
		updated.Swarm.Sent = max(h.Sent, taken) // the clock may have been set back
		updated.Swarm.LeftEmpty = stillBare(h, bare) && s.allows(h)
		updated.Swarm.Seal = h.Seal
		return s.recast(old, updated)
	})
	return snapshot, err
}
