package writes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"
)

// meaning is what an event says about a file. Most events come with two numbers.
type meaning int

const (
	// wrote says that the page cache has new data: an offset and a length.
	wrote meaning = iota
	// willChange says that data is about to change, and no event will say when: an offset and a length.
	willChange
	// beginsDirect says that a direct write begins: an offset and a length.
	beginsDirect
	// endsDirect says that a direct write or read has ended: the offset after it, and a length.
	endsDirect
	// dirtied says that a clean folio has become dirty: the number of its first page.
	dirtied
	// unmapped says that blocks are taken from the file, or only from ext4's cache: the first, and how many.
	unmapped
	// cuts says that the file is truncated, or that its data is shifted.
	cuts
	// freed says that the inode may become another file's.
	freed
)

// tracepoint is a place in the kernel that reports events. All have a field "ino".
type tracepoint struct {
	name    string
	meaning meaning
	numbers []string
	// filter is a condition in the kernel's language for them.
	filter string
	// optional is set for one that only some kernels have. The probe shows whether the others are enough.
	optional bool
}

// tracepoints returns those that report a change to the content of a file on ext4.
func tracepoints() []tracepoint {
	const iomapWrite, iomapDirect = "(flags & 1)", "(flags & 16)"
	written := []string{"pos", "copied"}
	return []tracepoint{
		{name: "ext4/ext4_da_write_end", meaning: wrote, numbers: written},
		{name: "ext4/ext4_write_end", meaning: wrote, numbers: written},
		{name: "ext4/ext4_journalled_write_end", meaning: wrote, numbers: written},
		{name: "iomap/iomap_iter", meaning: beginsDirect, numbers: []string{"pos", "length"}, filter: iomapWrite + " && " + iomapDirect},
		{name: "iomap/iomap_dio_complete", meaning: endsDirect, numbers: []string{"pos", "ret"}, filter: "ret > 0", optional: true},
		{name: "writeback/writeback_dirty_folio", meaning: dirtied, numbers: []string{"index"}, optional: true},
		{name: "writeback/writeback_dirty_page", meaning: dirtied, numbers: []string{"index"}, optional: true},
		{name: "ext4/ext4_punch_hole", meaning: willChange, numbers: []string{"offset", "len"}},
		{name: "ext4/ext4_zero_range", meaning: willChange, numbers: []string{"offset", "len"}},
		{name: "ext4/ext4_es_remove_extent", meaning: unmapped, numbers: []string{"lblk", "len"}},
		{name: "ext4/ext4_truncate_enter", meaning: cuts},
		{name: "ext4/ext4_collapse_range", meaning: cuts},
		{name: "ext4/ext4_insert_range", meaning: cuts},
		{name: "ext4/ext4_free_inode", meaning: freed},
	}
}

// format is a tracepoint as the running kernel has it. Numbers and layouts differ between kernels.
type format struct {
	id      uint16
	meaning meaning
	filter  string
	inode   field
	numbers [2]field
}

// field is the place of a number in an event. The zero value reads as 0.
type field struct{ offset, size int }

func (f field) in(event []byte) int64 {
	switch f.size {
	case 4:
		return int64(binary.NativeEndian.Uint32(event[f.offset:]))
	case 8:
		return int64(binary.NativeEndian.Uint64(event[f.offset:]))
	}
	return 0
}

// loadFormats returns the formats of the tracepoints by their numbers, with filters for one device.
func loadFormats(wanted []tracepoint, device uint64) (map[uint16]*format, error) {
	mount, err := mountTracefs()
	if err != nil {
		return nil, fmt.Errorf("mount tracefs: %w", err)
	}
	defer unix.Close(mount)
	formats := map[uint16]*format{}
	for _, point := range wanted {
		text, err := os.ReadFile(fmt.Sprintf("/proc/self/fd/%d/events/%s/format", mount, point.name))
		if point.optional && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("tracepoint %s: %w", point.name, errors.Unwrap(err))
		}
		f, err := parseFormat(point, string(text), device)
		if err != nil {
			return nil, err
		}
		formats[f.id] = f
	}
	return formats, nil
}

// mountTracefs returns a mount that is attached nowhere, and ends when it is closed.
func mountTracefs() (int, error) {
	config, err := unix.Fsopen("tracefs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer unix.Close(config)
	if err = unix.FsconfigCreate(config); err != nil {
		return 0, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
}

func parseFormat(point tracepoint, text string, device uint64) (*format, error) {
	f := &format{meaning: point.meaning, filter: point.filter}
	if _, err := fmt.Sscanf(text, "name: %s\nID: %d", new(string), &f.id); err != nil {
		return nil, fmt.Errorf("tracepoint %s: %w", point.name, err)
	}
	fields := map[string]field{}
	for _, match := range regexp.MustCompile(`(\w+);\toffset:(\d+);\tsize:([48]);`).FindAllStringSubmatch(text, -1) {
		offset, _ := strconv.Atoi(match[2]) // They are digits.
		size, _ := strconv.Atoi(match[3])
		fields[match[1]] = field{offset, size}
	}
	places := []*field{&f.inode, &f.numbers[0], &f.numbers[1]}
	for i, name := range append([]string{"ino"}, point.numbers...) {
		if *places[i] = fields[name]; places[i].size == 0 {
			return nil, fmt.Errorf("tracepoint %s has no numeric field %q", point.name, name)
		}
	}
	// An event without a device may be of a file with the same number elsewhere, which only costs a comparison.
	if _, ok := fields["dev"]; ok {
		const minorBits = 20 // inside the kernel
		f.filter = fmt.Sprintf("dev == %d", unix.Major(device)<<minorBits|unix.Minor(device))
		if point.filter != "" {
			f.filter += " && " + point.filter
		}
	}
	return f, nil
}
