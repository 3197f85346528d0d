package containers

import (
	"errors"
	"os"
	"path/filepath"

	"skep/exec/buildspec"
)

// bottomLayer returns the container's own layer below those of its image. What is in it is no
// change of the container, and hides nothing of the image.
func (e *Engine) bottomLayer(id string) string { return filepath.Join(e.dir(id), "lower") }

// writeBottomLayer makes the files that every container of Docker has. Programs learn from
// /.dockerenv that they run in one. The steps of a build have none of them, as under BuildKit.
func (e *Engine) writeBottomLayer(r *record) error {
	if r.isBuildStep() {
		return nil
	}
	dir := e.bottomLayer(r.ID)
	etc := filepath.Join(dir, "etc")
	err := errors.Join(os.Mkdir(etc, 0o755), os.Chmod(etc, 0o755), os.Symlink("/proc/mounts", filepath.Join(etc, "mtab")))
	for _, name := range []string{".dockerenv", "etc/hosts", "etc/hostname", "etc/resolv.conf"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o755))
	}
	return err
}

func (r *record) isBuildStep() bool { return r.Config.Labels[buildspec.StepLabel] != "" }
