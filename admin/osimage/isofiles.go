package osimage

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const (
	// MaxISOFiles limits the archive, in bytes.
	MaxISOFiles = 16 << 20
	// sector is the size of a sector of ISO 9660, in bytes.
	sector = 2048
	// descriptorAt is the offset of the primary volume descriptor.
	descriptorAt = 16 * sector
)

// ErrNotISO is returned for a file or disk that has no ISO 9660 volume.
var ErrNotISO = errors.New("not an ISO 9660 volume")

// ISOFilesOffset returns where the volume ends and the archive begins.
func ISOFilesOffset(iso io.ReaderAt) (int64, error) {
	d := make([]byte, sector)
	n, err := iso.ReadAt(d, descriptorAt)
	if n < sector && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read the volume descriptor: %w", err)
	}
	end := int64(binary.LittleEndian.Uint32(d[80:])) * sector
	if n < sector || !bytes.HasPrefix(d, []byte("\x01CD001")) || end <= descriptorAt {
		return 0, ErrNotISO
	}
	return end, nil
}

// ReadISOFiles returns the files of an ISO by name. The map is empty if there are none.
func ReadISOFiles(iso io.ReaderAt) (map[string][]byte, error) {
	at, err := ISOFilesOffset(iso)
	if err != nil {
		return nil, err
	}
	files, err := decode(io.NewSectionReader(iso, at, MaxISOFiles))
	if err != nil {
		return nil, fmt.Errorf("read the files appended to the ISO: %w", err)
	}
	return files, nil
}

func decode(r io.Reader) (map[string][]byte, error) {
	files := map[string][]byte{}
	left := int64(MaxISOFiles)
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return files, nil
		case err != nil:
			return nil, err
		case h.Typeflag == tar.TypeDir && h.Name == "./":
			continue
		case h.Size > left:
			return nil, fmt.Errorf("%q: the files total more than %d MiB", h.Name, MaxISOFiles>>20)
		}
		name := strings.TrimPrefix(h.Name, "./")
		if h.Typeflag != tar.TypeReg || !isName(name) {
			return nil, fmt.Errorf("%q: expected a regular file at the top level of the archive", h.Name)
		}
		left -= h.Size
		if files[name], err = io.ReadAll(archive); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
	}
}

func isName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\\\x00")
}

// EncodeISOFiles returns the archive of the files, in whole sectors. Without files it is
// one sector of zeros, which hides an earlier archive on the same disk.
func EncodeISOFiles(files map[string][]byte) ([]byte, error) {
	var b bytes.Buffer
	archive := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !isName(name) {
			return nil, fmt.Errorf("invalid name %q for a file on the ISO: it must be a plain file name without slashes", name)
		}
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(files[name]))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(files[name]); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	b.Write(make([]byte, (sector-b.Len()%sector)%sector))
	if b.Len() > MaxISOFiles {
		return nil, fmt.Errorf("the files total %d KiB, but at most %d MiB can be added to an ISO", b.Len()>>10, MaxISOFiles>>20)
	}
	return b.Bytes(), nil
}
