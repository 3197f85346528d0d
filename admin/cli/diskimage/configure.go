// Package diskimage writes Skep's OS image to a disk or to a virtual disk file (raw, qcow2, VHD or VMDK). It can also
// add a node file, the node's configuration, to an image: on the partition SWARM-CONFIG, or appended to the ISO.
//
// It edits the formats itself, so it needs no root privileges, loop devices or external tools. If the files do not
// fit, the partition is not changed.
package diskimage

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"skep/admin/osimage/gpt"
)

// ConfigName is the name of the partition from which a machine reads its node
// file.
const ConfigName = gpt.ConfigName

// maxVolume limits the size of the partition SWARM-CONFIG, in bytes.
const maxVolume = 64 << 20

// File is a file for the partition.
type File struct {
	Name string
	Data []byte
}

// Disk is an image file, or a disk that an image was written to.
type Disk interface {
	io.ReaderAt
	io.WriterAt
}

// Configure writes files to the partition SWARM-CONFIG of a disk of size bytes.
// Before that it calls check with the names of all files that will be there.
func Configure(disk Disk, size int64, files []File, check func(names []string) error) error {
	start, old, err := readConfig(disk, size)
	if err != nil {
		return err
	}
	v, err := openVolume(slices.Clone(old))
	if err != nil {
		return fmt.Errorf("partition %s: %w", ConfigName, err)
	}
	for _, f := range files {
		if err := checkName(f.Name); err != nil {
			return err
		}
		if err := v.put(f, time.Now()); err != nil {
			return fmt.Errorf("partition %s of %d MiB: %w", ConfigName, len(old)>>20, err)
		}
	}
	if err := check(v.names()); err != nil {
		return err
	}
	return writeChanges(disk, start, old, v.data)
}

// ConfigureFile is [Configure] for a raw image, a qcow2, a fixed VHD or the ISO.
func ConfigureFile(f *os.File, files []File, check func(names []string) error) error {
	if isISO(f) {
		return configureISO(f, files, check)
	}
	disk, size, err := InFile(f)
	if err != nil {
		return err
	}
	return Configure(disk, size, files, check)
}

// readConfig finds the partition and reads all of it.
func readConfig(disk io.ReaderAt, size int64) (start int64, data []byte, err error) {
	table, err := gpt.Read(disk, size, 512)
	if err != nil {
		return 0, nil, fmt.Errorf("not a Skep OS image: %w", err)
	}
	p := table.Find(ConfigName)
	if p == nil {
		return 0, nil, fmt.Errorf("not a Skep OS image: it has no partition %s", ConfigName)
	}
	start, length := table.Extent(*p)
	if length > maxVolume {
		return 0, nil, fmt.Errorf("partition %s is too large: it has %d MiB, and the limit is %d MiB", ConfigName, length>>20, maxVolume>>20)
	}
	data = make([]byte, length)
	if n, err := disk.ReadAt(data, start); n < len(data) {
		return 0, nil, fmt.Errorf("read partition %s: %w", ConfigName, err)
	}
	return start, data, nil
}

// writeChanges writes the changed blocks, from the end to the beginning, so that
// the tables that refer to the files come last.
func writeChanges(disk io.WriterAt, start int64, old, data []byte) error {
	const block = 4096
	for at := (len(data) - 1) / block * block; at >= 0; at -= block {
		end := min(at+block, len(data))
		if bytes.Equal(old[at:end], data[at:end]) {
			continue
		}
		if _, err := disk.WriteAt(data[at:end], start+int64(at)); err != nil {
			return fmt.Errorf("write partition %s: %w", ConfigName, err)
		}
	}
	return nil
}

func checkName(name string) error {
	if name == "" || len(name) > 100 || strings.Trim(name, ". ") != name || strings.ContainsFunc(name, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune(`"*/:<>?\|`, r)
	}) {
		return fmt.Errorf("invalid name %q for a file on %s: use only letters, digits, dots and dashes", name, ConfigName)
	}
	return nil
}
