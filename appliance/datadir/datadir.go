// Package datadir manages a node's data directory, Skep's counterpart of /var/lib/docker. [Open] creates it, locks it
// against a second node, and mounts a tmpfs in it for runtime state. [Dir.Remove] deletes it.
//
// An operator may point data_dir at a directory that also holds other files. The package therefore knows which names
// belong to Skep (names.go), and never deletes anything else.
package datadir

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/appliance/keeper"
	"skep/pki/identity"
)

// Dir is an open, locked data directory. Its subdirectory "run" is a tmpfs, so files there survive a restart of the
// node's process, but not a reboot.
type Dir struct {
	path string
	lock *os.File
}

// Open creates and locks the directory and mounts its run directory. It fails if
// another node uses the directory.
func Open(path string) (*Dir, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	if err = os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	// Mounts are found by their real path.
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d := &Dir{path: path}
	if err = d.checkForeign(); err != nil {
		return nil, err
	}
	if d.lock, err = os.OpenFile(d.Join(lockName), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		d.lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s is in use by another Skep process; stop that process first, for example with 'systemctl stop skep'", path)
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	if err := d.mountRun(); err != nil {
		d.lock.Close()
		return nil, err
	}
	// If this fails, a running keeper process exits early, and the node starts a new one.
	_ = keeper.Claim(d.Join("run"))
	return d, nil
}

// Path returns the absolute path of the directory, without symbolic links.
func (d *Dir) Path() string { return d.path }

// Join returns the path of a file in the directory.
func (d *Dir) Join(elem ...string) string {
	return filepath.Join(append([]string{d.path}, elem...)...)
}

// Scope returns six hexadecimal digits that distinguish the node's names in the kernel
// (bridge, tables, cgroups) from those of other nodes on the machine.
func (d *Dir) Scope() string {
	sum := sha256.Sum256([]byte(d.path))
	return hex.EncodeToString(sum[:3])
}

// Cgroup returns the parent of the containers' cgroups.
func (d *Dir) Cgroup() string { return "/skep-" + d.Scope() }

// OpenKeystore opens the directory's keystore, or creates one if the directory is new.
func (d *Dir) OpenKeystore() (*identity.Keystore, error) {
	if err := d.checkKeys(); err != nil {
		return nil, err
	}
	return identity.Open(d.path)
}

// checkKeys rejects a directory that has encrypted data but has lost its keystore. Creating a new keystore would hide
// the real cause: its keys could not decrypt the data, which would then look damaged.
func (d *Dir) checkKeys() error {
	if has, err := identity.Exists(d.path); has || err != nil {
		return err
	}
	for _, name := range []string{"raft", "tasks", "networks", "audit"} {
		if _, err := os.Stat(d.Join(name)); err == nil {
			return fmt.Errorf("data directory %s has no keystore, so the data in %s cannot be decrypted: restore %s from a backup, or erase the node's data with 'skep reset'",
				d.path, name, d.Join("keystore"))
		}
	}
	return nil
}

// mountRun mounts a tmpfs on run, unless an earlier process did. It holds secrets, so it
// is kept out of swap if the kernel supports that.
func (d *Dir) mountRun() error {
	run := d.Join("run")
	if err := os.MkdirAll(run, 0o700); err != nil {
		return fmt.Errorf("run directory: %w", err)
	}
	mounted, err := mountinfo.Mounted(run)
	if err != nil {
		return fmt.Errorf("run directory: %w", err)
	}
	if mounted {
		return nil
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err = unix.Mount("tmpfs", run, "tmpfs", flags, "mode=0700,noswap"); err != nil {
		err = unix.Mount("tmpfs", run, "tmpfs", flags, "mode=0700")
	}
	if err != nil {
		return fmt.Errorf("mount tmpfs on %s: %w", run, err)
	}
	return os.WriteFile(d.RebootMark(), nil, 0o600)
}

// RebootMark returns the path of a marker file, which is created when the node starts for the first time after a
// boot. It is removed once the swarm has been told that the machine is back. It is a file because the node may
// restart before that.
func (d *Dir) RebootMark() string { return filepath.Join(d.Join("run"), "rebooted") }

// Close unlocks the directory. run stays mounted for the containers.
func (d *Dir) Close() error { return d.lock.Close() }
