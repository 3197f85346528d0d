package durable

import "os"

// DamagedSuffix ends the name of a file or directory that was set aside. skep status finds them by it.
const DamagedSuffix = ".damaged"

// SetAside renames a damaged file or directory, so that it is kept when a new one takes its place,
// and returns the new path. It replaces a file that was set aside from the same path before.
func SetAside(path string) (aside string, err error) {
	aside = path + DamagedSuffix
	return aside, os.Rename(path, aside)
}
