package volumes

import (
	"cmp"
	"path/filepath"

	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"
)

// A container must not start on the empty directory that an absent disk leaves. The node knows which disks it misses,
// and this file knows where the files of a mount are.

// FolderOf returns the path of the machine that a bind mount shows, or that a volume's options bind. For any other
// mount it is empty.
func (s *Store) FolderOf(m mount.Mount) string {
	if m.Type == mount.TypeBind && !mountsForHost(m) {
		return filepath.Clean(m.Source)
	}
	if m.Type != mount.TypeVolume {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[m.Source]
	if v == nil {
		return ""
	}
	if bound, _ := parseOptions(v.metadata.Options); bound != nil && bound.Flags&unix.MS_BIND != 0 { // a start reports bad options
		return filepath.Clean(bound.Device)
	}
	return ""
}

// mountsForHost reports whether the container's own mounts there reach the machine, as those of rclone do. It would
// wait for itself.
func mountsForHost(m mount.Mount) bool {
	o := m.BindOptions
	return o != nil && (o.Propagation == mount.PropagationShared || o.Propagation == mount.PropagationRShared)
}

// CheckDisk returns an error while the disk with the files of a mount is absent.
func (s *Store) CheckDisk(m mount.Mount) error {
	source := s.FolderOf(m)
	if m.Type == mount.TypeVolume {
		source = cmp.Or(source, m.Source)
	} else if source == "" {
		return nil
	}
	if s.cfg.CheckDisk == nil {
		return nil
	}
	return s.cfg.CheckDisk(source)
}
