package nodefile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/admin/config"
	"skep/store/durable"
	"skep/store/plaintext"
)

// Replace makes a text the node file, with files by their paths, without a trial. The present ones
// stay in the history.
func (s *Store) Replace(text []byte, files map[string][]byte, by string) error {
	_, err := s.commit(revision{By: by, Text: plaintext.Normalize(text), Files: files})
	return err
}

// commit stores a revision: its text as the node file, and its files. If they are stored, an error
// is about what came after that.
func (s *Store) commit(r revision) (stored bool, err error) {
	err = s.write(func() (err error) {
		if r.Number, err = s.keepPresent(); err != nil {
			return err
		}
		r.Name = s.Name
		r.Time = time.Now()
		// The former contents go into the revision, for a rollback and to undo a commit that fails.
		r.Replaced = map[string][]byte{}
		for path := range r.Files {
			if former, err := os.ReadFile(path); err == nil {
				r.Replaced[path] = former
			}
		}
		// This write is the commit: after a crash, the next start finishes a pending revision.
		if err = s.save(pendingName, r); err == nil {
			stored, err = s.finish(r)
		}
		return err
	})
	return stored, err
}

// keepPresent adds the node file to the history unless it is there, so that a commit never destroys a file
// that was edited by hand. It returns the number for the next revision.
func (s *Store) keepPresent() (int, error) {
	all := s.revisions()
	number := next(all)
	now, err := s.Read()
	if err != nil {
		return number, nil //nolint:nilerr // a file that cannot be read has to be replaceable
	}
	inHistory := slices.ContainsFunc(all, func(r revision) bool { return bytes.Equal(r.Text, now) })
	if config.IsEmpty(now) || inHistory {
		return number, nil
	}
	return number + 1, s.save(fileOf(number), revision{Number: number, Name: s.Name, By: "found on the disk", Time: time.Now(), Text: now})
}

// Finish completes a commit that a crash has interrupted. The node file and the files that it
// names cannot be replaced in one step, so a commit first writes all of them to the history.
func (s *Store) Finish() error {
	r, err := s.revision(pendingName)
	if err != nil {
		return nil //nolint:nilerr // no commit has begun
	}
	stored := false
	err = s.write(func() (err error) {
		stored, err = s.finish(r)
		return err
	})
	if stored {
		return nil // only the cleaning up can have failed
	}
	return err
}

// finish writes the files of a pending revision. It gives the revision up if that fails: otherwise
// a change that was reported as failed would appear at the next start.
func (s *Store) finish(r revision) (stored bool, err error) {
	pending := filepath.Join(s.History, pendingName)
	if err = s.putFiles(r.Files); err == nil {
		err = replace(s.Path, r.Text)
	}
	if err != nil {
		_ = s.putFiles(r.Replaced) // as far as that is possible
		return false, errors.Join(err, os.Remove(pending), durable.SyncDir(s.History))
	}
	// The rename ends the commit, and works on a full disk. Saving the revision again only drops its
	// copies of the files.
	r.Files = nil
	return true, errors.Join(os.Rename(pending, filepath.Join(s.History, fileOf(r.Number))), s.prune(), s.save(fileOf(r.Number), r))
}

func (s *Store) putFiles(files map[string][]byte) error {
	for path, content := range files {
		places, err := s.places(path)
		for _, place := range places {
			err = errors.Join(err, replace(place, content))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) places(path string) ([]string, error) {
	if s.Places == nil {
		return []string{path}, nil
	}
	return s.Places(path)
}
