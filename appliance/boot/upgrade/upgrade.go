package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"aead.dev/minisign"
	"github.com/containerd/errdefs"

	"skep/admin/osimage"
	"skep/store/errkind"
	"skep/store/object"
)

// Volume is the partition that GRUB starts from. When a method returns, its changes are on
// the disk.
type Volume interface {
	State() (Slots, error)
	SetState(s Slots) error
	// Room returns how many bytes fit into a slot after it is cleared.
	Room(s Slot) (int64, error)
	Clear(s Slot) error
	Put(s Slot, name string, from io.Reader) error
	// Open opens a file. Its content is read from the disk, not from the page cache.
	Open(s Slot, name string) (io.ReadCloser, error)
	// ReadFile and Replace are for the files outside the slots. After a power cut in Replace
	// the file has its old or its new content.
	ReadFile(name string) ([]byte, error)
	Replace(name string, data []byte) error
}

// Config is what a System needs; the fields from BeforeLoader on are optional.
type Config struct {
	Booted Booted
	// Version is that of the running system.
	Version string
	// Dir is the directory for unpacked updates and the record of a failed one.
	Dir string
	// With calls do while the volume is mounted.
	With func(ctx context.Context, do func(Volume) error) error
	// Marker is the file that tells PID 1 that the running system is healthy.
	Marker string
	Logger *slog.Logger
	// BeforeLoader is called before shim or GRUB is replaced, while the volume is not mounted.
	// After an error they stay as they are until the next start.
	BeforeLoader func(ctx context.Context) error
	// Loaders is the directory with this system's shim and GRUB, if not that of the image.
	Loaders string
	// Network describes the machine's network cards.
	Network func() Network
	// Restart restarts the machine.
	Restart func(context.Context) error
}

// System is the operating system of a node.
type System struct {
	cfg Config
	// next is locked during an update or a rollback.
	next sync.Mutex
	mu   sync.Mutex // locked while the volume is mounted
	// strayed is set if GRUB has started this system only because its state was damaged. mu guards it.
	strayed bool
	// rolledBack is set once a user has ended the trial of this system. mu guards it.
	rolledBack bool
}

// New returns the system that runs.
func New(c Config) *System { return &System{cfg: c} }

func refuse(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrConflict, format, args...)
}

// exclusively calls do unless another update or rollback is under way.
func (s *System) exclusively(do func() error) error {
	if !s.next.TryLock() {
		return refuse("another update is in progress")
	}
	defer s.next.Unlock()
	return do()
}

// with calls do with the volume and its state.
func (s *System) with(ctx context.Context, do func(v Volume, st Slots) error) error {
	if s.cfg.Booted.Slot == "" {
		return refuse("this machine runs from memory: first install the OS image on a disk with 'skep os install'")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.With(ctx, func(v Volume) error {
		st, err := s.state(v)
		if err != nil {
			return err
		}
		return do(v, st)
	})
}

// Vet returns why the machine must not start the system that has this initramfs. A nil Vet accepts all.
type Vet func(initramfs io.Reader) error

func (vet Vet) check(initramfs io.ReadCloser, err error) error {
	if err != nil {
		return err
	}
	defer func() { _ = initramfs.Close() }()
	if vet == nil {
		return nil
	}
	return vet(initramfs)
}

// Update checks a bundle and puts its system on trial from the next start on. It fails while
// the running system is on trial, because then the other slot is needed for going back. It
// calls progress after each step.
func (s *System) Update(ctx context.Context, r io.Reader, keys []minisign.PublicKey, vet Vet, progress func(string)) (object.OSSystem, error) {
	var staged object.OSSystem
	running := s.cfg.Booted.Slot
	err := s.exclusively(func() error {
		if err := s.with(ctx, s.checkPromoted); err != nil { // before the bundle is read
			return err
		}
		dir := filepath.Join(s.cfg.Dir, "unpacked")
		defer func() { _ = os.RemoveAll(dir) }()
		m, err := unpack(r, dir, keys)
		if err != nil {
			return err
		}
		progress("Verified " + m.Version)
		if err = vet.check(os.Open(filepath.Join(dir, osimage.Initramfs))); err != nil {
			return err
		}
		staged = system(running.Other(), m)
		err = s.with(ctx, func(v Volume, st Slots) error {
			// The ESP was not locked while the bundle was read, so its state is checked again.
			if err := s.checkPromoted(v, st); err != nil {
				return err
			}
			return stage(v, st, running, dir, m)
		})
		if err != nil {
			return fmt.Errorf("write update to slot %s: %w", running.Other(), err)
		}
		s.noteNetwork()
		progress("Wrote the update to slot " + staged.Slot)
		return s.removeFailure()
	})
	return staged, err
}

// checkPromoted returns an error while the running system is on trial: then only the other
// slot is known to work.
func (s *System) checkPromoted(_ Volume, st Slots) error {
	if st.Slot != s.cfg.Booted.Slot {
		return refuse("the running OS version is still on trial, because it has not been healthy for a minute yet: try again later")
	}
	return nil
}

// unpack checks a bundle and writes its files to dir.
func unpack(r io.Reader, dir string, keys []minisign.PublicKey) (osimage.Manifest, error) {
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return osimage.Manifest{}, err
	}
	m, err := osimage.UnpackUpdate(r, dir, keys)
	if err != nil {
		return m, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	return m, nil
}

func system(slot Slot, m osimage.Manifest) object.OSSystem {
	return object.OSSystem{Slot: string(slot), Version: m.Version, Digest: m.Digest()}
}

// stage writes the system in dir to the slot that does not run. A power cut is harmless
// because of the order: stage ends a trial of the slot, writes the slot, reads it back, and
// only then puts it on trial.
func stage(v Volume, st Slots, running Slot, dir string, m osimage.Manifest) error {
	other := running.Other()
	if err := fits(v, other, dir); err != nil {
		return err
	}
	// An earlier update may be staged in that slot. GRUB must not start it while it is overwritten.
	if st.Try != "" {
		if err := v.SetState(st.Unstage()); err != nil {
			return err
		}
	}
	if err := v.Clear(other); err != nil {
		return err
	}
	for _, name := range append(osimage.UpdateFiles(), osimage.ManifestName) {
		if err := copyTo(v, other, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := compare(v, other, m); err != nil {
		return err
	}
	return v.SetState(st.Stage(running, other))
}

func fits(v Volume, slot Slot, dir string) error {
	room, err := v.Room(slot)
	if err != nil {
		return err
	}
	var size int64
	for _, name := range osimage.UpdateFiles() {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		size += info.Size()
	}
	const slack = 1 << 20 // for the manifest and the file system's own data
	if size+slack > room {
		return refuse("the update needs %d MiB, but only %d MiB are available", size>>20, room>>20)
	}
	return nil
}

func copyTo(v Volume, slot Slot, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return v.Put(slot, filepath.Base(path), f)
}

// compare reads a slot's files back and compares their hashes with the manifest.
func compare(v Volume, slot Slot, m osimage.Manifest) error {
	for _, name := range osimage.UpdateFiles() {
		f, err := v.Open(slot, name)
		if err != nil {
			return err
		}
		sum, err := osimage.SumOf(f)
		_ = f.Close()
		if err != nil {
			return fmt.Errorf("read back %s: %w", name, err)
		}
		if sum != m.SHA256[name] {
			return fmt.Errorf("%s does not read back as it was written: the disk may be failing", name)
		}
	}
	return nil
}

// Rollback makes the other system start next, on trial like an update. During a trial it
// ends the trial: then the other system is known to work.
func (s *System) Rollback(ctx context.Context, vet Vet) (object.OSSystem, error) {
	var back object.OSSystem
	running := s.cfg.Booted.Slot
	err := s.exclusively(func() error {
		return s.with(ctx, func(v Volume, st Slots) error {
			other := running.Other()
			back = object.OSSystem{Slot: string(other)}
			m, err := manifest(v, other)
			switch {
			case err == nil:
				back = system(other, m)
				err = compare(v, other, m)
			case errors.Is(err, os.ErrNotExist): // the system of the disk image has no manifest
				err = present(v, other)
			}
			if err != nil {
				return refuse("slot %s has no OS version to roll back to: %v", other, err)
			}
			if err = vet.check(v.Open(other, osimage.Initramfs)); err != nil {
				return err
			}
			if st.Slot == other {
				// The running system is on trial, so ending the trial starts the other, proven one.
				err = v.SetState(st.Unstage())
				s.rolledBack = err == nil
				return err
			}
			s.noteNetwork()
			return v.SetState(st.Stage(running, other))
		})
	})
	return back, err
}

func manifest(v Volume, slot Slot) (osimage.Manifest, error) {
	f, err := v.Open(slot, osimage.ManifestName)
	if err != nil {
		return osimage.Manifest{}, err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, 1<<20))
	if err != nil {
		return osimage.Manifest{}, err
	}
	return osimage.ParseManifest(text)
}

// present returns an error if a file of the slot is missing or empty.
func present(v Volume, slot Slot) error {
	for _, name := range osimage.UpdateFiles() {
		f, err := v.Open(slot, name)
		if err != nil {
			return err
		}
		n, err := io.CopyN(io.Discard, f, 1)
		_ = f.Close()
		if n == 0 {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
