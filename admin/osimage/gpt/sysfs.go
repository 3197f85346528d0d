package gpt

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Geometry returns the size of a disk and of its sectors, in bytes. The disk is given
// by its directory in sysfs, such as /sys/block/sda.
func Geometry(disk string) (size int64, sector int, err error) {
	blocks, err := readNumber(disk, "size")
	length, err2 := readNumber(disk, "queue/logical_block_size")
	// The size is in blocks of 512 bytes, whatever the disk's sectors are.
	return blocks * 512, int(length), errors.Join(err, err2)
}

func readNumber(disk, name string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(disk, name))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}
