package nodefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"skep/admin/api"
	"skep/admin/config"
)

// handoverName is the file in the run directory that a process leaves for the next one.
const handoverName = "handover"

// handover is the message that a process leaves for its successor when it restarts. The successor removes
// it as it reads it. If that process crashes, the next one finds no trial, and starts with the stored file.
type handover struct {
	Trial *trial
	Last  api.TrialOutcome
	// Refused is why the node could not start with the file on the disk.
	Refused string
}

func takeHandover(run string) (h handover) {
	path := filepath.Join(run, handoverName)
	if text, err := os.ReadFile(path); err == nil && os.Remove(path) == nil {
		_ = json.Unmarshal(text, &h) // without it the node starts with the file on the disk
	}
	return h
}

// Start is the node file that a process starts with.
type Start struct {
	// Text is the file, which parses.
	Text []byte
	// Problem says what is wrong with the file on the disk, if the node starts with another.
	Problem string

	store *Store
	run   string
	trial *trial
	last  api.TrialOutcome
	// retried is set if the process before could not start with the file on the disk.
	retried bool
}

// Choose returns the file to start with: the one on trial, else the one on the disk, else the last
// good one. run is a directory in memory. usable returns an error if a file that a configuration
// names is missing or wrong; such a configuration is used only if there is no better one.
//
// If there is no file that parses, the Start has an empty one, and the error is that of the file on
// the disk.
func Choose(s *Store, run string, usable func(*config.Config) error) (*Start, error) {
	h := takeHandover(run)
	start := &Start{store: s, run: run, trial: h.Trial, last: h.Last, retried: h.Refused != ""}
	if h.Trial != nil {
		if _, err := config.Parse(h.Trial.Text, s.Name); err == nil { // the program may be another one
			start.Text = h.Trial.Text
			return start, nil
		}
		start.trial = nil
	}
	_ = os.RemoveAll(filepath.Join(run, stagedDir)) // files of earlier trials
	if err := s.Finish(); err != nil {
		start.Problem = "the last change could not be stored: " + err.Error()
	}
	return start, start.fromDisk(h.Refused, usable)
}

// fromDisk chooses between the file on the disk and the last good one. refused is why the process before
// ended with the former, if it did.
func (s *Start) fromDisk(refused string, usable func(*config.Config) error) error {
	text, err := s.store.Read()
	if s.store.Optional && errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	var cfg *config.Config
	if err == nil {
		cfg, err = config.Parse(text, s.store.Name)
	}
	flaw := refused
	if err != nil {
		flaw = err.Error()
	} else if err := usable(cfg); err != nil {
		flaw = err.Error()
	}
	if flaw != "" {
		good, hasGood := s.store.LastGood()
		goodIsBetter := hasGood
		if parses := err == nil; hasGood && parses {
			// The node could start with the file on the disk, so the last good one must have no flaw itself.
			// An empty file opens no port, so it is better only than one that ends the node.
			goodIsBetter = usable(mustParse(good)) == nil && (refused != "" || !config.IsEmpty(good))
		}
		if goodIsBetter && !bytes.Equal(good, text) {
			// The file on the disk stays as it is, for the operator to correct.
			s.Text = good
			s.Problem = flaw + "\nThe node is using the last node file that worked."
			return nil
		}
	}
	if err != nil {
		s.Problem = flaw + "\nThe node is running without a node file."
		return err
	}
	s.Text = text
	return nil
}

func mustParse(text []byte) *config.Config {
	cfg, err := config.Parse(text, "")
	if err != nil {
		panic(err)
	}
	return cfg
}

// Config returns a new copy of the configuration.
func (s *Start) Config() *config.Config {
	if s.trial != nil {
		return s.trial.config()
	}
	return mustParse(s.Text)
}
