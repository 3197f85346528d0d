package builder

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"skep/exec/fstree"
)

// outdateFixedTimes makes a client send again the files in the cache directory dir whose time proves nothing. A client
// skips a file that has the same size and modification time as the cached one. But reproducible checkouts and archives
// give all versions of a file one time. Unlike a time that the kernel has set, it has no fraction of a second.
func outdateFixedTimes(dir string) (failed error) {
	err := eachBelow(dir, func(e *fstree.Entry) {
		if e.IsRegular() && e.Mtime.Nsec == 0 {
			// No client has this time, and a file system that stores only seconds keeps it too.
			failed = cmp.Or(failed, os.Chtimes(filepath.Join(dir, e.Path), time.Time{}, time.Now()))
		}
	})
	return cmp.Or(err, failed)
}
