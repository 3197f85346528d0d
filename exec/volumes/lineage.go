package volumes

import (
	"time"

	"skep/store/descent"
)

// The lineage of a directory lists the branches and steps that have led to its data (package descent). The
// leader compares lineages to find the newest data. That fails if two disks take the same step with different
// data, as a disk and its image could. A process therefore continues only branches that it has begun itself.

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

// begin returns a lineage with a new branch for the home of a volume. The caller holds mu.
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

// Found reports whether this process has added nothing to the lineage of a home. Its disk may then
// be of any age.
func (s *Store) Found(h Held) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, begun := s.branches[h.ID]
	return !begun
}

// HandOut returns the lineage for a snapshot of a home that was just taken. The home goes one step
// beyond it, on its disk, before any copy can have it. So an image of the disk from before this
// call is an ancestor of the snapshot, and one from after it has all that the snapshot has.
func (s *Store) HandOut(ref Ref, taken int64) (snapshot descent.Lineage, err error) {
	bare := s.bare(ref)
	err = s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil {
			return err
		}
		snapshot = s.branches.next(h)
		old := s.metadataOf(h)
		n := old.as(ref, Home, 0, snapshot.Step())
		n.Swarm.Sent = max(h.Sent, taken) // the clock may have been set back
		n.Swarm.LeftEmpty = stillBare(h, bare) && s.allows(h)
		return s.recast(old, n)
	})
	return snapshot, err
}
