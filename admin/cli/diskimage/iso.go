package diskimage

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"slices"

	"skep/admin/osimage"
)

// isISO reports whether a file has an ISO 9660 volume.
func isISO(f io.ReaderAt) bool {
	_, err := osimage.ISOFilesOffset(f)
	return err == nil
}

// mergeISO returns the size of an ISO's volume, and its archive with files added.
func mergeISO(iso io.ReaderAt, files []File, check func(names []string) error) (volume int64, archive []byte, err error) {
	if volume, err = checkISO(iso); err != nil {
		return 0, nil, err
	}
	all, err := osimage.ReadISOFiles(iso)
	if err != nil {
		return 0, nil, err
	}
	for _, f := range files {
		// os install copies the files to SWARM-CONFIG.
		if err = checkName(f.Name); err != nil {
			return 0, nil, err
		}
		all[f.Name] = f.Data
	}
	if err = check(slices.Sorted(maps.Keys(all))); err != nil {
		return 0, nil, err
	}
	archive, err = osimage.EncodeISOFiles(all)
	return volume, archive, err
}

// checkISO returns the size of the volume, if it is complete and the OS's.
func checkISO(iso io.ReaderAt) (int64, error) {
	const labelAt = 32768 + 40
	size, err := osimage.ISOFilesOffset(iso)
	if err != nil {
		return 0, err
	}
	label := make([]byte, 32)
	if _, err = iso.ReadAt(label, labelAt); err != nil || !bytes.HasPrefix(label, []byte("SWARM")) {
		return 0, errors.New("not a Skep OS image: it is a different ISO")
	}
	if n, _ := iso.ReadAt(make([]byte, 1), size-1); n == 0 {
		return 0, errors.New("the ISO is truncated; download it again")
	}
	return size, nil
}

func configureISO(f *os.File, files []File, check func(names []string) error) error {
	at, archive, err := mergeISO(f, files, check)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(archive, at); err != nil {
		return err
	}
	return f.Truncate(at + int64(len(archive)))
}
