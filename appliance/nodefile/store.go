package nodefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/admin/config"
	"skep/store/durable"
)

const (
	// keptRevisions is the length of the history.
	keptRevisions = 20
	// keptBytes limits the history further, because SWARM-CONFIG is small.
	keptBytes = 4 << 20
	// pendingName is the revision that is being written; see [Store.Finish].
	pendingName = "pending"
	// byHand is the author of revisions that did not come through the API.
	byHand = "found at a start"
)

// Store is the node file on the disk, with its history. Only one goroutine may use it at a time.
type Store struct {
	// Path is the node file, and History the directory of its revisions.
	Path, History string
	// Name is what the operator calls the file. Revisions of another name are not its history.
	Name string
	// Optional is set if a missing file counts as an empty one.
	Optional bool
	// Write calls do while Path and History can be written. Nil means that they always can.
	Write func(do func() error) error
	// Places returns where a file that the node file names is written, or why it cannot be.
	// Nil means at its own path.
	Places func(path string) ([]string, error)
}

// revision is one state of the node file.
type revision struct {
	Number   int
	Name, By string
	Time     time.Time
	Text     []byte
	// Good is set if the node has answered a request while it ran with this text.
	Good bool
	// Replaced has the former contents of the files that this revision overwrote, by path.
	Replaced map[string][]byte `json:",omitempty"`
	// Files has their new contents, while the revision is pending.
	Files map[string][]byte `json:",omitempty"`
}

// Read returns the text of the node file, in UTF-8.
func (s *Store) Read() ([]byte, error) { return config.ReadText(s.Path) }

// revisions returns the history, the oldest first. It leaves out what cannot be read.
func (s *Store) revisions() (all []revision) {
	entries, _ := os.ReadDir(s.History) // there may be none
	for _, e := range entries {
		if r, err := s.revision(e.Name()); err == nil && e.Name() == fileOf(r.Number) {
			all = append(all, r)
		}
	}
	return all
}

func fileOf(number int) string { return fmt.Sprintf("%08d", number) }

func (s *Store) revision(name string) (r revision, err error) {
	text, err := os.ReadFile(filepath.Join(s.History, name))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err == nil && r.Name != s.Name {
		err = fs.ErrNotExist
	}
	return r, err
}

// LastGood returns the last text with which the node has answered and that this version parses.
func (s *Store) LastGood() (text []byte, ok bool) {
	for _, r := range slices.Backward(s.revisions()) {
		if _, err := config.Parse(r.Text, s.Name); r.Good && err == nil {
			return r.Text, true
		}
	}
	return nil, false
}

// IsNew reports whether the node file has no history.
func (s *Store) IsNew() bool { return len(s.revisions()) == 0 }

// MarkGood records that the node has answered with a text.
func (s *Store) MarkGood(text []byte) error {
	all := s.revisions()
	r := revision{Number: next(all), Name: s.Name, By: byHand, Time: time.Now(), Text: text}
	if n := len(all); n > 0 && bytes.Equal(all[n-1].Text, text) {
		r = all[n-1] // the newest revision has this text, so it is marked and none is added
	}
	if r.Good {
		return nil
	}
	r.Good = true
	return s.write(func() error { return errors.Join(s.save(fileOf(r.Number), r), s.prune()) })
}

func next(all []revision) int {
	if len(all) == 0 {
		return 1
	}
	return all[len(all)-1].Number + 1
}

// prune removes the oldest revisions, but never the last good one.
func (s *Store) prune() (err error) {
	size := 0
	sawGood := false
	for age, r := range reversed(s.revisions()) {
		size += len(r.Text)
		for _, content := range r.Replaced {
			size += len(content)
		}
		lastGood := r.Good && !sawGood // the node falls back to it
		tooOld := age >= keptRevisions
		// The two newest stay whatever their size, so that the last change can be rolled back.
		tooLarge := age > 1 && size > keptBytes
		if !lastGood && (tooOld || tooLarge) {
			err = errors.Join(err, os.Remove(filepath.Join(s.History, fileOf(r.Number))))
		}
		sawGood = sawGood || r.Good
	}
	return err
}

func reversed(all []revision) []revision {
	slices.Reverse(all)
	return all
}

func (s *Store) write(do func() error) error {
	if s.Write == nil {
		return do()
	}
	return s.Write(do)
}

func (s *Store) save(name string, r revision) error {
	return saveJSON(filepath.Join(s.History, name), r)
}

func saveJSON(path string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return replace(path, text)
}

// replace replaces a file, or the one that it is a link to, and keeps its mode.
func replace(path string, content []byte) error {
	mode := fs.FileMode(0o600)
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.ReplaceFile(path, content, mode)
}
