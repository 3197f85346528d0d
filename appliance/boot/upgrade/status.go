package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"skep/store/object"
)

// Status returns the running system, the one in the other slot, and the state of an update.
func (s *System) Status(ctx context.Context) (object.OS, error) {
	running := s.cfg.Booted.Slot
	status := object.OS{Running: object.OSSystem{Slot: string(running), Version: s.cfg.Version}, Live: running == ""}
	if status.Live {
		return status, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.cfg.With(ctx, func(v Volume) error {
		st, err := v.State()
		if err != nil {
			return err
		}
		status.Trial = st.Slot != running && st.Slot != ""
		status.Staged = st.Try == running.Other() && st.Tries > 0
		if m, err := manifest(v, running); err == nil {
			status.Running = system(running, m) // with the version of its update
		}
		status.Other = other(v, running.Other())
		return nil
	})
	status.Failed = s.failure()
	return status, err
}

// other returns the system in a slot, or nil if there is none.
func other(v Volume, slot Slot) *object.OSSystem {
	if present(v, slot) != nil {
		return nil
	}
	found := object.OSSystem{Slot: string(slot)}
	if m, err := manifest(v, slot); err == nil {
		found = system(slot, m)
	}
	return &found
}

// failure returns the last update if it failed, or nil.
func (s *System) failure() *object.OSFailure {
	b, err := os.ReadFile(s.failureFile())
	if err != nil {
		return nil
	}
	f := new(object.OSFailure)
	if json.Unmarshal(b, f) != nil {
		return nil
	}
	return f
}

func (s *System) failureFile() string { return filepath.Join(s.cfg.Dir, "failed.json") }

// saveFailure records an update that failed.
func (s *System) saveFailure(f object.OSFailure) error {
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(s.failureFile(), b, 0o600)
}

func (s *System) removeFailure() error {
	if err := os.Remove(s.failureFile()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
