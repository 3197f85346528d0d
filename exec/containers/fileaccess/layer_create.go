package fileaccess

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/exec/containers/record"
)

// CopyTopMode gives the writable layer the mode and owner of the image's topmost layer:
// an overlay shows those of its upper directory as its root's.
func CopyTopMode(upper string, lower []string) error {
	if len(lower) == 0 {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Stat(lower[0], &st); err != nil {
		return fmt.Errorf("inspect image: %w", err)
	}
	if err := os.Chown(upper, int(st.Uid), int(st.Gid)); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	return unix.Chmod(upper, st.Mode&0o7777)
}

// writeBottomLayer makes the files that every container of Docker has. Programs learn from
// /.dockerenv that they run in one. The steps of a build have none of them, as under BuildKit.
func (op *Opener) writeBottomLayer(r *record.Container) error {
	if r.IsBuildStep() {
		return nil
	}
	dir := op.Dirs.BottomLayer(r.ID)
	etc := filepath.Join(dir, "etc")
	err := errors.Join(os.Mkdir(etc, 0o755), os.Chmod(etc, 0o755), os.Symlink("/proc/mounts", filepath.Join(etc, "mtab")))
	for _, name := range []string{".dockerenv", "etc/hosts", "etc/hostname", "etc/resolv.conf"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o755))
	}
	return err
}

// MakeDirs makes the directories of a new container, and its bottom layer.
func (op *Opener) MakeDirs(r *record.Container) error {
	if err := os.Mkdir(op.Dirs.Dir(r.ID), 0o710); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	for _, d := range []string{"upper", "work", "lower", "rootfs", "logs"} {
		if err := os.Mkdir(filepath.Join(op.Dirs.Dir(r.ID), d), 0o755); err != nil {
			return fmt.Errorf("create container: %w", err)
		}
	}
	if err := op.writeBottomLayer(r); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	return nil
}
