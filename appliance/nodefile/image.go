package nodefile

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"skep/admin/config"
)

// OnImage returns the store of the OS image, for a node file on the partition SWARM-CONFIG. The
// history is there, too, because the machine needs a file before it can open its data. The files
// beside the node file are copied to [config.FilesDir] at each start, and are written to both.
func OnImage(path string) *Store {
	dir := filepath.Dir(path)
	return &Store{
		Path: path, History: filepath.Join(dir, ".history"), Name: "swarm.yaml", Optional: true,
		Write: func(do func() error) error { return writable(dir, do) },
		Places: func(named string) ([]string, error) {
			name, ok := strings.CutPrefix(filepath.Clean(named), config.FilesDir+"/")
			hidden := strings.HasPrefix(name, ".") // like the history
			likeNodeFile := strings.HasPrefix(strings.ToLower(name), "swarm.y")
			invalidOnFAT := strings.ContainsAny(name, `"*:<>?\|`)
			if !ok || hidden || likeNodeFile || invalidOnFAT {
				return nil, fmt.Errorf("%s: the OS image can store files only in %s; use a name such as %[2]s/ca.pem", named, config.FilesDir)
			}
			return []string{filepath.Join(dir, name), named}, nil
		},
	}
}

// writable calls do while a file system that is mounted read-only can be written. Mounting it
// read-only again writes everything to the disk, and marks a FAT file system as clean.
func writable(dir string, do func() error) error {
	const flags = unix.MS_REMOUNT | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("", dir, "", flags, ""); err != nil {
		return fmt.Errorf("make %s writable: %w", dir, err)
	}
	err := do()
	if mountErr := unix.Mount("", dir, "", flags|unix.MS_RDONLY, ""); mountErr != nil {
		err = errors.Join(err, fmt.Errorf("make %s read-only: %w", dir, mountErr))
	}
	return err
}
