package folders

import (
	"os"
	"path/filepath"
	"strings"
)

// A copy of a running database's files is not from one instant, so the database may be damaged or not start at all.

// isOfOpenDatabase reports whether a file shows that a database is running: the database has locked it, or removes or
// empties it when it stops. Locks do not show through a virtual machine, such as Docker Desktop's.
func isOfOpenDatabase(f *os.File, size int64) bool {
	dir, name := filepath.Split(f.Name())
	// Each mark counts only next to a file of its database, so that no source file is taken for one.
	sibling := map[string]string{"postmaster.pid": "PG_VERSION", "mongod.lock": "WiredTiger", "ibtmp1": "ibdata1"}[name]
	if database, isLog := strings.CutSuffix(name, "-wal"); isLog { // SQLite
		sibling = database
	}
	if sibling != "" && size > 0 {
		if info, err := os.Lstat(filepath.Join(dir, sibling)); err == nil && info.Mode().IsRegular() {
			return true
		}
	}
	return isLocked(f)
}
