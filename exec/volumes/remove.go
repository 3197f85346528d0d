package volumes

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/sys/mountinfo"

	"skep/store/errkind"
)

// Remove deletes a volume and its data. With force, it is no error if there is none, and a node
// that is in no swarm removes a volume of its former swarm.
func (s *Store) Remove(_ context.Context, name string, force bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[name]
	if v == nil && force {
		return nil
	}
	if v == nil {
		return noSuch(name)
	}
	inSwarm := func() bool { return s.cfg.InSwarm != nil && s.cfg.InSwarm() }
	// In a swarm only the leader removes such a volume, because it knows of the record, the tasks and the copies.
	if v.metadata.Swarm != nil && (!force || inSwarm()) {
		return errkind.Errorf(errdefs.ErrConflict, "remove %s: it is a swarm volume; run 'docker volume rm %[1]s' on a manager, or use --force after this node has left the swarm", name)
	}
	if len(v.users) > 0 {
		ids := slices.Sorted(maps.Keys(v.users))
		return errkind.Errorf(errdefs.ErrConflict, "remove %s: volume is in use - [%s]", name, strings.Join(ids, ", "))
	}
	return s.remove(name)
}

// RemoveAnonymous deletes the volume of a container that was removed, unless another container uses
// it, or it has become the swarm's.
func (s *Store) RemoveAnonymous(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[name]
	unused := v != nil && len(v.users) == 0
	if !unused || s.kept(name) {
		return nil
	}
	return s.remove(name)
}

// remove renames the directory first, so that a crash leaves no volume with half of
// its files. That is not possible if the directory has foreign files, or if the disk has no
// room for the new name.
func (cat *catalog) remove(name string) error {
	defer cat.Deletions.Begin()()
	dir := filepath.Join(cat.dir, name)
	gone := filepath.Join(cat.dir, removed+randomName()[:16])
	err := unmounted(dir, true)
	if err == nil {
		if hasForeign(dir) {
			err = removeInPlace(dir) // those files must stay where they are
		} else if renameErr := os.Rename(dir, gone); renameErr != nil {
			err = removeInPlace(dir) // a user must be able to free room on a full disk
		}
	}
	if err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	n := cat.vols[name].metadata
	cat.strike(n)
	if n.Swarm != nil || n.DivergedFrom != "" {
		cat.reindex()
	}
	if n.Swarm != nil {
		err = os.RemoveAll(cat.Mirror(n.Swarm.ID))
		cat.tidy(cat.Mirror(n.Swarm.ID))
	}
	if err = errors.Join(err, os.RemoveAll(gone)); err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	return nil
}

// removeInPlace removes a volume's own files, and its directory if nothing else is in it.
func removeInPlace(dir string) error {
	for _, name := range ownNames() {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := os.Remove(dir); !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	return nil
}

// UnmountedBelow returns an error if something is mounted below a directory that is to be
// removed: those files are not the node's. The directory itself may be a mount point.
func UnmountedBelow(dir string) error { return unmounted(dir, false) }

// unmounted returns an error if something is mounted below dir, or, with orAt, on dir itself.
func unmounted(dir string, orAt bool) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return fmt.Errorf("look for mounts: %w", err)
	}
	found, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return fmt.Errorf("look for mounts: %w", err)
	}
	for _, m := range found {
		if orAt || m.Mountpoint != dir {
			return errkind.Errorf(errdefs.ErrConflict, "something is mounted at %s: unmount it first", m.Mountpoint)
		}
	}
	return nil
}

// Prune removes volumes that no container uses and keep does not hold back;
// named includes those that were given a name. What is or was the swarm's stays.
func (s *Store) Prune(ctx context.Context, named bool, keep func(volume.Volume) bool) (volume.PruneReport, error) {
	var report volume.PruneReport
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.vols)) {
		v := s.vols[name]
		_, anonymous := v.metadata.Labels[Anonymous]
		asked := anonymous || named
		candidate := asked && len(v.users) == 0
		if !candidate || s.kept(name) {
			continue
		}
		if keep != nil && keep(s.show(v)) {
			continue
		}
		if errdefs.IsConflict(unmounted(filepath.Join(s.dir, name), true)) {
			continue // somebody has mounted a disk there, whose files are not the node's
		}
		size, err := diskUsage(ctx, s.Path(name))
		if err != nil {
			return report, fmt.Errorf("measure volume %s: %w", name, err)
		}
		if err := s.remove(name); err != nil {
			return report, err
		}
		report.VolumesDeleted = append(report.VolumesDeleted, name)
		report.SpaceReclaimed += uint64(size)
	}
	s.publish(events.ActionPrune, metadata{})
	return report, nil
}

// diskUsage returns the size of all files in a directory. Hard links count once.
func diskUsage(ctx context.Context, dir string) (int64, error) {
	return sumFiles(ctx, dir, func(st *syscall.Stat_t) int64 { return st.Size })
}

// withoutHoles is the size of a file that may be the placeholder of a mirror.
func withoutHoles(st *syscall.Stat_t) int64 { return min(st.Size, st.Blocks*512) }

func sumFiles(ctx context.Context, dir string, size func(*syscall.Stat_t) int64) (total int64, err error) {
	type inode struct{ dev, ino uint64 }
	seen := map[inode]bool{}
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // a container has just removed it
			}
			return err
		}
		info, err := d.Info()
		if err != nil {
			return nil //nolint:nilerr // it was removed meanwhile
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok && !d.IsDir() {
			at := inode{st.Dev, st.Ino}
			if !seen[at] {
				total += size(st)
			}
			seen[at] = true
		}
		return ctx.Err()
	})
	return total, err
}

func randomName() string {
	var b [32]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
