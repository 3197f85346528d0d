package durable

import (
	"errors"
	"os"
	"runtime"
)

// SyncDir makes the names in a directory durable: files that were created, renamed
// or removed there are so after a power cut, too.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" { // it cannot sync a directory
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
