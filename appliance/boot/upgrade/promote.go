package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"skep/store/object"
	"skep/store/pace"
)

const (
	// healthyFor is how long a node must be healthy without a break.
	healthyFor = time.Minute
	// checkInterval is the time between two health checks.
	checkInterval = time.Second
)

// Run ends a trial that has failed. Then it waits until the node has been healthy for a
// minute, promotes the running system, writes the marker for PID 1, and updates the boot
// loaders. If a system on trial does not get that far, PID 1 restarts the machine.
func (s *System) Run(ctx context.Context, healthy func() error) error {
	if s.cfg.Booted.Slot != "" {
		if err := s.settle(ctx); err != nil {
			s.cfg.Logger.ErrorContext(ctx, "could not read the state of the boot slots", "err", err)
		}
	}
	if s.returnToProven(ctx) {
		<-ctx.Done()
		return nil
	}
	for s.await(ctx, healthy) {
		if err := s.promote(ctx); err != nil {
			// It is tried again after another healthy minute.
			s.cfg.Logger.ErrorContext(ctx, "could not make the running OS version the default for the next boot", "err", err)
			continue
		}
		// A rollback does not undo new loaders, so only a system that has proved itself installs them.
		if s.cfg.Booted.Slot != "" {
			if err := s.updateLoaders(ctx); err != nil {
				s.cfg.Logger.ErrorContext(ctx, "could not update the boot loaders", "err", err)
			}
		}
		break
	}
	<-ctx.Done()
	return nil
}

// returnToProven restarts a machine that runs the wrong system because GRUB's state was damaged, and
// reports whether it does. The state is repaired by then.
func (s *System) returnToProven(ctx context.Context) bool {
	s.mu.Lock()
	strayed := s.strayed
	s.mu.Unlock()
	if !strayed || s.cfg.Restart == nil {
		return false
	}
	s.cfg.Logger.WarnContext(ctx, "rebooting into the OS version that was last healthy", "slot", s.cfg.Booted.Slot.Other())
	_ = s.cfg.Restart(ctx) // it fails only if the machine restarts already
	return true
}

// await waits until the node has been healthy for long enough. It returns false if ctx ends
// before.
func (s *System) await(ctx context.Context, healthy func() error) bool {
	since := time.Now()
	last := "" // the last error that was logged
	for time.Since(since) < healthyFor {
		if pace.Pause(ctx, checkInterval) != nil {
			return false
		}
		err := errors.Join(healthy(), s.checkNetwork())
		if err == nil {
			continue
		}
		since = time.Now()
		if err.Error() != last && s.cfg.Booted.Trial {
			last = err.Error()
			s.cfg.Logger.WarnContext(ctx, "this OS version is on trial and the node is not healthy", "err", err)
		}
	}
	return true
}

// settle ends a trial whose tries are used up, and records that the update failed.
func (s *System) settle(ctx context.Context) error {
	running := s.cfg.Booted.Slot
	return s.with(ctx, func(v Volume, st Slots) error {
		if !st.Failed(running) {
			return nil
		}
		f := object.OSFailure{OSSystem: object.OSSystem{Slot: string(st.Try)}}
		if m, err := manifest(v, st.Try); err == nil {
			f.OSSystem = system(st.Try, m)
		}
		f.Reason = fmt.Sprintf("it was booted %d times and did not become healthy", BootTries)
		s.cfg.Logger.ErrorContext(ctx, "OS update failed: rolled back to the previous version", "version", f.Version, "reason", f.Reason)
		// The failure is saved first. Once the trial is gone from the state, nothing else tells of it.
		if err := s.saveFailure(f); err != nil {
			return err
		}
		return v.SetState(st.Unstage())
	})
}

// promote makes the running system the one that starts from now on. It writes the marker
// for PID 1 last: if the promotion cannot be saved, the trial has to fail.
func (s *System) promote(ctx context.Context) error {
	running := s.cfg.Booted.Slot
	if running != "" {
		err := s.with(ctx, func(v Volume, st Slots) error {
			if s.rolledBack {
				return errors.New("it has been rolled back, and the machine is about to reboot")
			}
			s.record(v)
			if st.Slot == running {
				return nil // a staged update stays staged
			}
			s.cfg.Logger.InfoContext(ctx, "the OS update is healthy and is now permanent", "version", s.cfg.Version, "slot", running)
			if err := v.SetState(st.Promote(running)); err != nil {
				return err // the trial goes on, and with it the check of the network cards
			}
			_ = os.Remove(s.networkFile()) // a later trial must not be held to it
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Dir(s.cfg.Marker), 0o755); err != nil {
		return err
	}
	return os.WriteFile(s.cfg.Marker, nil, 0o644)
}
