package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

const (
	// blockSize is the length of an environment block. GRUB writes to the sectors of the
	// file, so the file must keep its length and must not be replaced.
	//
	// Invariant: the variables end within the first 512 bytes and the rest is always
	// the same. A disk writes a sector whole or not at all, so a power cut never mixes
	// two states.
	blockSize = 1024

	header = "# GRUB Environment Block\n"
)

// ErrSlotsDamaged is the error for a file that GRUB cannot read.
var ErrSlotsDamaged = errors.New("no GRUB environment block")

// ParseSlots parses an environment block. It ignores unknown variables.
func ParseSlots(block []byte) (Slots, error) {
	if len(block) != blockSize || !bytes.HasPrefix(block, []byte(header)) {
		return Slots{}, ErrSlotsDamaged
	}
	var s Slots
	for line := range strings.Lines(string(block[len(header):])) {
		name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		switch name {
		case "slot":
			s.Slot = Slot(value)
		case "try":
			s.Try = Slot(value)
		case "tries":
			s.Tries, _ = strconv.Atoi(value) // GRUB treats a value that is no number as 0
		}
	}
	unknown := func(slot Slot) bool { return slot != "" && !slot.Valid() }
	if unknown(s.Slot) || unknown(s.Try) {
		return Slots{}, fmt.Errorf("%w: unknown slot in %q", ErrSlotsDamaged, s)
	}
	return s, nil
}

// Block returns the environment block for a state.
func (s Slots) Block() []byte {
	var b bytes.Buffer
	b.WriteString(header)
	fmt.Fprintf(&b, "slot=%s\n", s.Slot)
	if s.Try != "" {
		fmt.Fprintf(&b, "try=%s\ntries=%d\n", s.Try, s.Tries)
	}
	b.Write(bytes.Repeat([]byte{'#'}, blockSize-b.Len()))
	return b.Bytes()
}

// ReadSlots reads the environment block at path.
func ReadSlots(path string) (Slots, error) {
	f, err := os.Open(path)
	if err != nil {
		return Slots{}, err
	}
	defer func() { _ = f.Close() }()
	block, err := io.ReadAll(io.LimitReader(f, blockSize+1))
	if err != nil {
		return Slots{}, err
	}
	s, err := ParseSlots(block)
	if err != nil {
		return Slots{}, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

// WriteSlots writes a state to the environment block at path and syncs it. The file must exist
// and have the right length.
func WriteSlots(path string, s Slots) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() != blockSize {
		return fmt.Errorf("%s: %w: it has %d bytes, not %d", path, ErrSlotsDamaged, info.Size(), blockSize)
	}
	if _, err := f.WriteAt(s.Block(), 0); err != nil {
		return err
	}
	return f.Sync()
}
