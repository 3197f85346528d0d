// Package bootentry maintains Skep's entry in the UEFI boot menu. Most firmware finds a disk's boot loader by itself,
// but some boots from an internal disk only if the menu has an entry for it.
//
// The formats are those of the UEFI specification's chapters "Boot Manager" and "Device Path Protocol".
package bootentry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"unicode/utf16"

	"skep/admin/osimage/gpt"
)

// Variables is a directory with a firmware's variables, in the form of efivarfs.
type Variables string

// OfMachine has this machine's variables. With a BIOS it does not exist.
const OfMachine Variables = "/sys/firmware/efi/efivars"

const (
	title = "Skep"
	// titleAt is where an entry has its title, after its flags and the length of its path.
	titleAt = 6
	// global ends the names of the variables that the specification defines.
	global = "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
	// lasting begins the file of a variable that outlasts a boot, and that firmware and system can read.
	lasting = "\x07\x00\x00\x00"
)

// Add makes the boot loader on a partition the first choice. It replaces the entry of an earlier installation.
func (v Variables) Add(esp gpt.Partition) error {
	entries, err := v.entries()
	if err != nil {
		return err
	}
	old, err := v.read("BootOrder")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	number := choose(entries)
	if err := v.write(nameOf(number), entryFor(esp)); err != nil {
		return err
	}
	order := binary.LittleEndian.AppendUint16(nil, number)
	for other := range slices.Chunk(old, 2) {
		if !bytes.Equal(other, order[:2]) {
			order = append(order, other...)
		}
	}
	return v.write("BootOrder", order)
}

// Follow updates the entries for a partition whose GUID has changed, whoever made them.
func (v Variables) Follow(from, to gpt.GUID) error {
	entries, err := v.entries()
	for number, entry := range entries {
		if bytes.Contains(entry, from[:]) {
			err = errors.Join(err, v.write(nameOf(number), bytes.ReplaceAll(entry, from[:], to[:])))
		}
	}
	return err
}

// choose returns the number of Skep's entry, or else the lowest free one.
func choose(entries map[uint16][]byte) uint16 {
	for number, entry := range entries {
		if len(entry) > titleAt && bytes.HasPrefix(entry[titleAt:], wide(title)) {
			return number
		}
	}
	var free uint16
	for entries[free] != nil && free < math.MaxUint16 {
		free++
	}
	return free
}

// entryFor returns an EFI_LOAD_OPTION. Its path begins at the partition, so it holds if the disk moves to another port.
func entryFor(esp gpt.Partition) []byte {
	const (
		active                 = 1
		media, hardDrive, file = 4, 1, 4
		end, ofWholePath       = 0x7f, 0xff
		inGPT, byGUID          = 2, 2
	)
	le := binary.LittleEndian
	node := func(kind, subtype byte, data []byte) []byte {
		return append(le.AppendUint16([]byte{kind, subtype}, uint16(4+len(data))), data...)
	}
	loader := `\EFI\BOOT\BOOTX64.EFI`
	if runtime.GOARCH == "arm64" {
		loader = `\EFI\BOOT\BOOTAA64.EFI`
	}
	partition := slices.Concat(le.AppendUint32(nil, uint32(esp.Number)), le.AppendUint64(nil, esp.First),
		le.AppendUint64(nil, esp.Last-esp.First+1), esp.ID[:], []byte{inGPT, byGUID})
	path := slices.Concat(node(media, hardDrive, partition), node(media, file, wide(loader)), node(end, ofWholePath, nil))
	return slices.Concat(le.AppendUint32(nil, active), le.AppendUint16(nil, uint16(len(path))), wide(title), path)
}

// wide returns a text as UEFI stores it.
func wide(text string) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text + "\x00")) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

func nameOf(number uint16) string { return fmt.Sprintf("Boot%04X", number) }

// entries returns the entries of the menu by their numbers.
func (v Variables) entries() (map[uint16][]byte, error) {
	files, _ := filepath.Glob(v.path("Boot????")) // the pattern is valid
	all := map[uint16][]byte{}
	for _, file := range files {
		var number uint16
		if _, err := fmt.Sscanf(filepath.Base(file), "Boot%04X-", &number); err != nil {
			continue // BootNext
		}
		entry, err := v.read(nameOf(number))
		if err != nil {
			return nil, err
		}
		all[number] = entry
	}
	return all, nil
}

func (v Variables) path(name string) string { return filepath.Join(string(v), name+global) }

func (v Variables) read(name string) ([]byte, error) {
	b, err := os.ReadFile(v.path(name))
	return b[min(len(lasting), len(b)):], err
}

func (v Variables) write(name string, value []byte) error {
	return os.WriteFile(v.path(name), append([]byte(lasting), value...), 0o644)
}
