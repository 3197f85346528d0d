package diskimage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxVirtual limits the disk in a qcow2, VHD or VMDK, in bytes. It is the limit of VHD.
const maxVirtual = 2040 << 30

// format begins a disk of size bytes in an empty file that will have that name.
// finish completes the file after all of the disk is written.
type format func(f *os.File, name string, size int64) (disk Disk, finish func() error)

// virtualFormats returns the formats other than raw by their endings.
func virtualFormats() map[string]format {
	return map[string]format{".qcow2": newQcow, ".vhd": newVHD, ".vmdk": newVMDK}
}

func ending(path string) string { return strings.ToLower(filepath.Ext(path)) }

// checkEnding refuses a new file whose name promises a format that it would not have.
func checkEnding(path string, iso bool) error {
	end := ending(path)
	foreign := slices.Contains([]string{".vhdx", ".vdi", ".ova", ".ovf", ".qcow", ".zst", ".gz", ".xz", ".bz2", ".zip", ".tar"}, end)
	switch {
	case iso && (foreign || virtualFormats()[end] != nil || end == ".img" || end == ".raw"):
		return fmt.Errorf("%s: the ISO can be written only to an .iso file or a disk; for .img, .qcow2, .vhd or .vmdk, use the .img.zst or .qcow2 image as the source", path)
	case !iso && end == ".iso":
		return fmt.Errorf("%s: only the ISO can be written to an .iso file; write this image to .img, .qcow2, .vhd, .vmdk or a disk", path)
	case foreign:
		return fmt.Errorf("%s: cannot write %s files; use .img (raw), .qcow2, .vhd, .vmdk or a disk", path, end)
	case end == ".vmdk" && strings.ContainsAny(filepath.Base(path), "\"\r\n"):
		return fmt.Errorf("%q: the name of a VMDK file must not contain quotes or line breaks, because it is stored inside the file", path)
	}
	return nil
}

// formatOf returns the format for a new file, and the size that its disk gets.
func formatOf(path string, size int64) (format, int64, error) {
	begin := virtualFormats()[ending(path)]
	switch {
	case begin == nil:
		return newRaw, size, nil
	case size > maxVirtual:
		return nil, 0, fmt.Errorf("--size is too large for %s: the limit is %d GiB", ending(path), maxVirtual>>30)
	}
	return begin, roundUp(size, 1<<20), nil // Azure takes only whole MiB
}

func newRaw(f *os.File, _ string, size int64) (Disk, func() error) {
	return sparse{f}, func() error { return f.Truncate(size) }
}

// sparse is a raw disk in a new file, which does not have its full size yet.
type sparse struct{ file *os.File }

// ReadAt implements [io.ReaderAt]. Behind the end of the file it reads zeros.
func (s sparse) ReadAt(p []byte, at int64) (int, error) {
	n, err := s.file.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return len(p), nil
	}
	return n, err
}

// WriteAt implements [io.WriterAt].
func (s sparse) WriteAt(p []byte, at int64) (int, error) { return s.file.WriteAt(p, at) }

// onZeros writes to a disk that has only zeros, and leaves out the clusters of zeros.
type onZeros struct{ disk io.WriterAt }

// WriteAt implements [io.WriterAt].
func (z onZeros) WriteAt(p []byte, at int64) (int, error) {
	return inClusters(p, at, func(part []byte, cluster, within int64) (err error) {
		if bytes.Count(part, []byte{0}) < len(part) {
			_, err = z.disk.WriteAt(part, cluster*clusterSize+within)
		}
		return err
	})
}
