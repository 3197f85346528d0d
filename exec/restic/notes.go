package restic

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"skep/exec/restic/backend"
)

// We learn things about a snapshot after it is made: it has passed or failed a verification, or needs data that is
// damaged. A snapshot cannot be changed, because its ID is its hash, so each such fact is a small file, a note, in
// notesDir. restic ignores that directory. Notes are in the repository and not in the swarm's state, so they survive the
// loss of the swarm, and every node that writes to the repository sees them.
const notesDir = "notes"

// finding is what a note says.
type finding string

const (
	// needsMending is about the whole repository. The next backup repairs it (mend.go), and until then
	// nothing is removed.
	needsMending finding = "needs mending"
	// incomplete is a snapshot that needs data which is damaged or missing.
	incomplete finding = "incomplete"
	// proved and rejected are the outcomes of a verification. The later one counts.
	proved   finding = "proved"
	rejected finding = "rejected"
)

// note is a file in notesDir.
type note struct {
	path     string
	Time     time.Time `json:"time"`
	Finding  finding   `json:"finding"`
	Snapshot string    `json:"snapshot,omitempty"`
}

// notes are sorted by time.
type notes []note

// loadNotes reads all notes. It skips damaged ones, because a later verification finds the same facts again.
func (r *Repository) loadNotes(ctx context.Context) (all notes, err error) {
	files, err := r.list(ctx, notesDir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		n := note{path: f.Path}
		switch err = r.loadDocument(ctx, f, &n); {
		case err == nil:
			all = append(all, n)
		case !errors.Is(err, ErrDamaged) && !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b note) int { return a.Time.Compare(b.Time) })
	return all, nil
}

// about returns the notes on a snapshot that have one of the findings. An empty snapshot means the whole repository.
func (all notes) about(snapshot string, findings ...finding) notes {
	return slices.DeleteFunc(slices.Clone(all), func(n note) bool { return n.Snapshot != snapshot || !slices.Contains(findings, n.Finding) })
}

func (all notes) needMending() bool { return len(all.about("", needsMending)) > 0 }

// standing summarises the notes about one snapshot.
type standing struct {
	// Damaged is set if data of it is lost, and Rejected if its last verification has failed.
	Damaged, Rejected bool
	// Proved is when it passed its last verification, or zero.
	Proved time.Time
}

func (all notes) standingOf(snapshot string) (s standing) {
	s.Damaged = len(all.about(snapshot, incomplete)) > 0
	outcomes := all.about(snapshot, proved, rejected)
	if len(outcomes) == 0 {
		return s
	}
	last := outcomes[len(outcomes)-1]
	s.Rejected = last.Finding == rejected
	if !s.Rejected && !s.Damaged {
		s.Proved = last.Time
	}
	return s
}

func (r *Repository) addNote(ctx context.Context, snapshot string, f finding) error {
	_, err := r.saveDocument(ctx, notesDir, note{Time: time.Now().UTC(), Finding: f, Snapshot: snapshot})
	if errors.Is(err, backend.ErrReadOnly) { // A swarm that was restored for practice must not change the target.
		return nil
	}
	return err
}

func (r *Repository) removeNotes(ctx context.Context, old notes) error {
	for _, n := range old {
		if err := r.store.Remove(ctx, n.path); err != nil && !errors.Is(err, backend.ErrReadOnly) {
			return err
		}
	}
	return nil
}

// Record stores the outcome of a snapshot's verification, which is nil if it has passed. id must not be abbreviated. An
// outcome of [ErrDamaged] makes the next backup mend the repository.
func (r *Repository) Record(ctx context.Context, id string, outcome error) error {
	all, err := r.loadNotes(ctx)
	if err != nil {
		return err
	}
	if errors.Is(outcome, ErrDamaged) {
		return errors.Join(r.noteOnce(ctx, all, "", needsMending), r.noteOnce(ctx, all, id, incomplete))
	}
	f := proved
	if outcome != nil {
		f = rejected
	}
	if err = r.addNote(ctx, id, f); err != nil {
		return err
	}
	// The new note supersedes the older ones. The snapshot could be read, so it is not incomplete either.
	return r.removeNotes(ctx, all.about(id, proved, rejected, incomplete))
}

// noteOnce adds a note, unless all has the same one.
func (r *Repository) noteOnce(ctx context.Context, all notes, snapshot string, f finding) error {
	if len(all.about(snapshot, f)) > 0 {
		return nil
	}
	return r.addNote(ctx, snapshot, f)
}

// remember records damage in the repository if err is [ErrDamaged]: it asks the next backup to mend it, and marks all
// snapshots that need the lost data. It returns err, joined with any failure to do so.
func (r *Repository) remember(ctx context.Context, err error) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	all, noteErr := r.loadNotes(ctx)
	if noteErr == nil {
		noteErr = r.noteOnce(ctx, all, "", needsMending)
	}
	if noteErr == nil {
		found, _ := errors.AsType[packError](err)
		noteErr = r.noteIncomplete(ctx, found.packs)
	}
	return errors.Join(err, noteErr)
}
