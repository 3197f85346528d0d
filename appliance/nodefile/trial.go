package nodefile

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"time"

	"skep/admin/config"
)

// stagedDir is the directory in the run directory with the files of trials.
const stagedDir = "files"

// trial is a change that is not stored yet.
type trial struct {
	ID, By string
	Text   []byte
	// Files has the new contents of files by their paths. The node reads them below Dir meanwhile.
	Files map[string][]byte
	Dir   string
	// Restart is set if the change needs a new process, and so does taking it back.
	Restart bool
	// WasHealthy is set if the node was well in its swarm before. It has to be so again.
	WasHealthy bool
	// HadAddress is the same for [Node.OwnAddress].
	HadAddress bool
	Length     time.Duration
	Deadline   time.Time

	// active is set when this process runs with it.
	active bool
}

// stage makes a trial of a draft, and writes its files to the run directory.
func stage(d draft, run string) (*trial, error) {
	t := &trial{ID: strings.ToLower(rand.Text()), Text: d.text, Files: d.files}
	t.Dir = filepath.Join(run, stagedDir, t.ID)
	for path, content := range d.files {
		if err := replace(t.staged(path), content); err != nil {
			t.unstage()
			return nil, err
		}
	}
	return t, nil
}

// staged returns where a file is during the trial. No ".." leads out of Dir.
func (t *trial) staged(path string) string { return filepath.Join(t.Dir, filepath.Clean("/"+path)) }

func (t *trial) unstage() { _ = os.RemoveAll(t.Dir) } // else the next start removes it

// config returns the configuration of the trial, which names the staged files.
func (t *trial) config() *config.Config {
	cfg := mustParse(t.Text)
	staged := map[string]string{}
	for path := range t.Files {
		staged[path] = t.staged(path)
	}
	cfg.Redirect(staged)
	return cfg
}

// explain returns an error's text with the paths that the operator knows.
func (t *trial) explain(err error) string { return strings.ReplaceAll(err.Error(), t.Dir, "") }

// left returns the time until the deadline. A clock that is set back does not lengthen it.
func (t *trial) left() time.Duration { return max(0, min(t.Length, time.Until(t.Deadline))) }
