package builder

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// outdateFixedTimes makes a client send again the files in the cache directory dir whose time proves nothing. A client
// skips a file that has the same size and modification time as the cached one. But reproducible checkouts and archives
// give all versions of a file one time. Unlike a time that the kernel has set, it has no fraction of a second.
func outdateFixedTimes(dir string) error {
	return filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		if err != nil || info.ModTime().Nanosecond() != 0 {
			return err
		}
		// No client has this time, and a file system that stores only seconds keeps it too.
		return os.Chtimes(name, time.Time{}, time.Now())
	})
}
