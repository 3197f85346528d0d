package gpt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"unicode/utf16"
)

const (
	magic      = "EFI PART"
	headerSize = 92
	// mbrTable is the offset of the MBR's partition table in the first sector: four entries
	// and two bytes. Boot code is before it.
	mbrTable = 446
)

// header is the header of each of the two copies.
type header struct {
	Magic                   [8]byte
	Revision, Size          uint32
	CRC, Reserved           uint32
	Self, Other             uint64
	FirstUsable, LastUsable uint64
	Disk                    GUID
	Array                   uint64
	Entries, EntrySize      uint32
	ArrayCRC                uint32
}

type entry struct {
	Type, ID    GUID
	First, Last uint64
	Attributes  uint64
	Name        [nameUnits]uint16
}

// Read reads the table of a disk of size bytes: the first copy, or the copy at the end of
// the disk if the first is damaged. The disk may have grown since the table was written.
// The error is [ErrNone] if there is no table.
func Read(r io.ReaderAt, size int64, sector int) (*Table, error) {
	t, err := New(GUID{}, size, sector)
	if err != nil {
		return nil, err
	}
	if err := checkMBR(r); err != nil {
		return nil, err
	}
	first := t.read(r, 1)
	if first == nil {
		return t, nil
	}
	t.firstDamaged = true
	second := t.read(r, t.Sectors-1)
	switch {
	case second == nil:
		return t, nil
	case errors.Is(first, ErrNone) && errors.Is(second, ErrNone):
		return nil, otherSectors(r, sector)
	}
	return nil, fmt.Errorf("partition table: %w; its copy at the end of the disk: %w", first, second)
}

// checkMBR checks that the MBR has only protective partitions, which keep programs that do
// not know GPT from using the disk.
func checkMBR(r io.ReaderAt) error {
	b := make([]byte, 512-mbrTable)
	if _, err := r.ReadAt(b, mbrTable); err != nil {
		return fmt.Errorf("read the first sector: %w", err)
	}
	if b[64] != 0x55 || b[65] != 0xaa {
		return ErrNone
	}
	var protective, others int
	for e := range slices.Chunk(b[:64], 16) {
		switch e[4] {
		case 0:
		case 0xee:
			protective++
		default:
			others++
		}
	}
	switch {
	case protective == 0:
		return ErrNone
	case others > 0:
		return errors.New("the disk has a hybrid MBR; only plain GPT is supported")
	}
	return nil
}

// otherSectors returns an error that says so if the table was made for sectors of another
// size, as that of an image may be, and else [ErrNone].
func otherSectors(r io.ReaderAt, sector int) error {
	b := make([]byte, len(magic))
	for other := int64(512); other <= 4096; other *= 2 {
		if _, err := r.ReadAt(b, other); err == nil && string(b) == magic {
			return fmt.Errorf("the partition table is for sectors of %d bytes; the disk has %d", other, sector)
		}
	}
	return ErrNone
}

// read fills t with the copy whose header is at a sector.
func (t *Table) read(r io.ReaderAt, at uint64) error {
	b := make([]byte, t.SectorSize)
	if _, err := r.ReadAt(b, int64(at)*int64(t.SectorSize)); err != nil {
		return fmt.Errorf("read sector %d: %w", at, err)
	}
	var h header
	if _, err := binary.Decode(b, binary.LittleEndian, &h); err != nil {
		return err
	}
	if string(h.Magic[:]) != magic {
		return ErrNone
	}
	if h.Size < headerSize || h.Size > uint32(t.SectorSize) {
		return fmt.Errorf("invalid header size of %d bytes", h.Size)
	}
	copy(b[16:20], []byte{0, 0, 0, 0})
	if crc32.ChecksumIEEE(b[:h.Size]) != h.CRC {
		return errors.New("wrong checksum of the header")
	}
	array := uint64(2)
	if at != 1 {
		array = at - t.arraySectors()
	}
	if h.Self != at || h.Array != array || h.Entries != entries || h.EntrySize != entrySize {
		return fmt.Errorf("unsupported layout: %d entries of %d bytes at sector %d; expected %d of %d bytes at sector %d",
			h.Entries, h.EntrySize, h.Array, entries, entrySize, array)
	}
	b = make([]byte, entries*entrySize)
	if _, err := r.ReadAt(b, int64(array)*int64(t.SectorSize)); err != nil {
		return fmt.Errorf("read sector %d: %w", array, err)
	}
	if crc32.ChecksumIEEE(b) != h.ArrayCRC {
		return errors.New("wrong checksum of the entries")
	}
	t.Disk, t.firstUsable = h.Disk, max(h.FirstUsable, 2+t.arraySectors())
	t.Partitions = nil
	for i := range entries {
		var e entry
		if _, err := binary.Decode(b[i*entrySize:], binary.LittleEndian, &e); err != nil {
			return err
		}
		if e.Type == (GUID{}) {
			continue
		}
		name := e.Name[:]
		if end := slices.Index(name, 0); end >= 0 {
			name = name[:end]
		}
		t.Partitions = append(t.Partitions, Partition{
			Number: i + 1, Type: e.Type, ID: e.ID, First: e.First, Last: e.Last,
			Attributes: e.Attributes, Name: string(utf16.Decode(name)),
		})
	}
	return t.check()
}

// Write writes both copies and the protective MBR; the boot code in the MBR stays. If w has
// a method Sync, as a file has, one copy is synced before the other is written, so that a
// power cut leaves a good one.
func (t *Table) Write(w io.WriterAt) error {
	if err := t.check(); err != nil {
		return err
	}
	array, err := t.array()
	if err != nil {
		return err
	}
	end := t.Sectors - 1
	write := []func() error{
		func() error { return t.write(w, array, end, end-t.arraySectors()) },
		func() error { return errors.Join(t.writeMBR(w), t.write(w, array, 1, 2)) },
	}
	if t.firstDamaged {
		slices.Reverse(write)
	}
	for _, f := range write {
		if err := f(); err != nil {
			return fmt.Errorf("write the partition table: %w", err)
		}
		if s, ok := w.(interface{ Sync() error }); ok {
			if err := s.Sync(); err != nil {
				return fmt.Errorf("write the partition table: %w", err)
			}
		}
	}
	t.firstDamaged = false
	return nil
}

func (t *Table) array() ([]byte, error) {
	b := make([]byte, entries*entrySize)
	for _, p := range t.Partitions {
		e := entry{Type: p.Type, ID: p.ID, First: p.First, Last: p.Last, Attributes: p.Attributes}
		copy(e.Name[:], utf16.Encode([]rune(p.Name)))
		if _, err := binary.Encode(b[(p.Number-1)*entrySize:], binary.LittleEndian, e); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// write writes one copy. The header is written last.
func (t *Table) write(w io.WriterAt, array []byte, at, arrayAt uint64) error {
	h := header{
		Magic: [8]byte([]byte(magic)), Revision: 1 << 16, Size: headerSize,
		Self: at, Other: t.Sectors - at, // one is sector 1, the other the last sector
		FirstUsable: t.firstUsable, LastUsable: t.lastUsable(), Disk: t.Disk,
		Array: arrayAt, Entries: entries, EntrySize: entrySize, ArrayCRC: crc32.ChecksumIEEE(array),
	}
	var b bytes.Buffer
	if err := binary.Write(&b, binary.LittleEndian, h); err != nil {
		return err
	}
	sector := append(b.Bytes(), make([]byte, t.SectorSize-b.Len())...)
	binary.LittleEndian.PutUint32(sector[16:], crc32.ChecksumIEEE(sector[:headerSize]))
	if _, err := w.WriteAt(array, int64(arrayAt)*int64(t.SectorSize)); err != nil {
		return err
	}
	_, err := w.WriteAt(sector, int64(at)*int64(t.SectorSize))
	return err
}

func (t *Table) writeMBR(w io.WriterAt) error {
	b := make([]byte, 512-mbrTable)
	copy(b, []byte{0, 0, 2, 0, 0xee, 0xff, 0xff, 0xff, 1, 0, 0, 0})
	binary.LittleEndian.PutUint32(b[12:], uint32(min(t.Sectors-1, 1<<32-1)))
	b[64], b[65] = 0x55, 0xaa
	_, err := w.WriteAt(b, mbrTable)
	return err
}
