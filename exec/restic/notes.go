package restic

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"skep/exec/restic/backend"
)

// What is found out about a snapshot cannot be added to it, because its ID is its hash. It goes
// into a directory that restic ignores. So it outlives the swarm, and binds every writer.
const notesDir = "notes"

// finding is what a note says.
type finding string

const (
	// needsMending is about the repository. The next backup mends it, and nothing is removed before.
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

// loadNotes leaves out damaged ones: what they said is found again.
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

// about returns the notes with some findings about a snapshot, or about the repository if that is empty.
func (all notes) about(snapshot string, findings ...finding) notes {
	return slices.DeleteFunc(slices.Clone(all), func(n note) bool { return n.Snapshot != snapshot || !slices.Contains(findings, n.Finding) })
}

func (all notes) needMending() bool { return len(all.about("", needsMending)) > 0 }

// standing is what the notes say about a snapshot.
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
	if errors.Is(err, backend.ErrReadOnly) { // A rehearsal keeps its findings to itself.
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

// Record notes the outcome of a snapshot's verification, which is nil if it has passed. id is a
// whole ID. [ErrDamaged] makes the next backup mend the repository.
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
	return r.removeNotes(ctx, all.about(id, proved, rejected, incomplete))
}

func (r *Repository) noteOnce(ctx context.Context, all notes, snapshot string, f finding) error {
	if len(all.about(snapshot, f)) > 0 {
		return nil
	}
	return r.addNote(ctx, snapshot, f)
}

// remember returns err. If that is [ErrDamaged], the next backup mends the repository, and all
// snapshots that need the lost data are marked.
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
