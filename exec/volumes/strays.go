package volumes

import (
	"os"
	"path/filepath"
	"slices"

	"skep/store/durable"
)

// ownNames returns what the store puts into a volume's directory, the metadata last.
func ownNames() []string {
	return []string{dataDir, stagingDir, workDir, RestoringFile, keepFile, metadataFile + ".new", metadataFile + durable.DamagedSuffix, metadataFile}
}

// hasForeign reports whether a directory has something that the store did not put there.
func hasForeign(dir string) bool {
	entries, _ := os.ReadDir(dir) // a file, or a directory that is gone, has nothing
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !slices.Contains(ownNames(), e.Name()) })
}

// Strays returns the directories among the volumes with files that no container sees,
// because they are not in _data. Typically a volume was copied back to the wrong level.
// The store never removes such files.
func (d *disk) Strays() (paths []string) {
	entries, _ := os.ReadDir(d.dir) // then there is nothing to report
	for _, e := range entries {
		dir := filepath.Join(d.dir, e.Name())
		if valid(e.Name()) && hasForeign(dir) {
			paths = append(paths, dir)
		}
	}
	return paths
}
