package containers

import (
	"skep/exec/containers/record"
	"skep/exec/volumes"
)

// LastingFolders returns the paths of the machine that tasks and containers with a restart policy mount. The node
// remembers their disks, because nobody watches when these start after a boot.
func (e *Engine) LastingFolders() (all []string) {
	for _, c := range e.index.all() {
		r := c.Record()
		returnsByItself := r.IsTask() || !r.Host.RestartPolicy.IsNone()
		if !returnsByItself || !c.Status().Running {
			continue
		}
		for _, m := range r.Mounts {
			if folder := e.cfg.Volumes.FolderOf(m.Requested()); folder != "" {
				all = append(all, folder)
			}
		}
	}
	return all
}

// checkDisks refuses a start while one of those disks is absent. A restart policy tries again.
func checkDisks(store *volumes.Store, r *record.Container) error {
	for _, m := range r.Mounts {
		if err := store.CheckDisk(m.Requested()); err != nil {
			return err
		}
	}
	return nil
}
