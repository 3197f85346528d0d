// Package gpt reads and writes the partition table (GPT) of a disk or a disk image.
//
// [Read] checks a table: its partitions lie on the disk and do not overlap.
// [Table.Write] keeps one good copy of the table on the disk at every moment. The package
// supports only tables with 128 entries of 128 bytes in their usual place, as all common
// tools write them, and no hybrid MBR.
package gpt

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"
)

const (
	entries   = 128
	entrySize = 128
	nameUnits = 36
	// align is the alignment of a partition's start, in bytes.
	align = 1 << 20
)

// ErrNone is the error of a disk that has no GPT.
var ErrNone = errors.New("no GPT")

// Partition is one entry of a table.
type Partition struct {
	Number      int // from 1, as in the device's name
	Type, ID    GUID
	First, Last uint64 // sectors, both included
	Attributes  uint64
	Name        string // at most 36 UTF-16 units
}

// Table is a partition table.
type Table struct {
	Disk       GUID
	SectorSize int
	Sectors    uint64      // of the whole disk
	Partitions []Partition // by number

	firstUsable uint64
	// firstDamaged is set if only the copy at the end was good. Then the first copy is
	// written first.
	firstDamaged bool
}

// New returns an empty table for a disk of size bytes.
func New(disk GUID, size int64, sector int) (*Table, error) {
	if sector < 512 || sector > 4096 || sector&(sector-1) != 0 {
		return nil, fmt.Errorf("invalid sector size of %d bytes: must be 512, 1024, 2048 or 4096", sector)
	}
	t := &Table{Disk: disk, SectorSize: sector, Sectors: uint64(max(size, 0)) / uint64(sector)}
	t.firstUsable = 2 + t.arraySectors()
	if t.Sectors < 2*t.firstUsable {
		return nil, fmt.Errorf("%d bytes are too few for a partition table", size)
	}
	return t, nil
}

// Find returns the partition with the given name, or nil.
func (t *Table) Find(name string) *Partition {
	i := slices.IndexFunc(t.Partitions, func(p Partition) bool { return p.Name == name })
	if i < 0 {
		return nil
	}
	return &t.Partitions[i]
}

// Extent returns the start and the length of a partition, in bytes.
func (t *Table) Extent(p Partition) (start, length int64) {
	return int64(p.First) * int64(t.SectorSize), int64(p.Last-p.First+1) * int64(t.SectorSize)
}

// Add appends a partition of length bytes, or of all free space if length is 0. The
// partition gets the next number and begins at the next MiB after the last partition. Its
// ID is random if p has none.
func (t *Table) Add(p Partition, length int64) (*Partition, error) {
	perMiB := uint64(align / t.SectorSize)
	p.First, p.Number = t.firstUsable, 1
	for _, q := range t.Partitions {
		p.First, p.Number = max(p.First, q.Last+1), max(p.Number, q.Number+1)
	}
	p.First = (p.First + perMiB - 1) / perMiB * perMiB
	p.Last = t.lastUsable()
	if length != 0 {
		p.Last = p.First + (uint64(length)+uint64(t.SectorSize)-1)/uint64(t.SectorSize) - 1
	}
	if p.First > p.Last || p.Last > t.lastUsable() {
		return nil, fmt.Errorf("no space for partition %s after the last partition", p.Name)
	}
	if p.ID == (GUID{}) {
		p.ID = RandomGUID()
	}
	old := t.Partitions
	t.Partitions = append(slices.Clone(old), p)
	if err := t.check(); err != nil {
		t.Partitions = old
		return nil, err
	}
	return &t.Partitions[len(t.Partitions)-1], nil
}

// Grow extends a partition to the next one or to the end of the disk. It reports whether
// the partition is larger now.
func (t *Table) Grow(number int) (bool, error) {
	i := slices.IndexFunc(t.Partitions, func(p Partition) bool { return p.Number == number })
	if i < 0 {
		return false, fmt.Errorf("no partition %d", number)
	}
	p, last := &t.Partitions[i], t.lastUsable()
	for _, q := range t.Partitions {
		if q.First > p.Last {
			last = min(last, q.First-1)
		}
	}
	grown := last > p.Last
	p.Last = max(last, p.Last)
	return grown, nil
}

func (t *Table) arraySectors() uint64 { return uint64(entries * entrySize / t.SectorSize) }
func (t *Table) lastUsable() uint64   { return t.Sectors - 2 - t.arraySectors() }

// check returns an error if the partitions are not valid.
func (t *Table) check() error {
	sorted := slices.SortedFunc(slices.Values(t.Partitions), func(a, b Partition) int { return cmp.Compare(a.First, b.First) })
	numbers := map[int]bool{}
	for i, p := range sorted {
		switch {
		case p.Number < 1 || p.Number > entries:
			return fmt.Errorf("partition %d: the number must be between 1 and %d", p.Number, entries)
		case numbers[p.Number]:
			return fmt.Errorf("partition %d is listed twice", p.Number)
		case p.Type == GUID{}:
			return fmt.Errorf("partition %d has no type", p.Number)
		case len(utf16.Encode([]rune(p.Name))) > nameUnits:
			return fmt.Errorf("partition %d: name %q is longer than %d characters", p.Number, p.Name, nameUnits)
		case p.First > p.Last || p.First < t.firstUsable || p.Last > t.lastUsable():
			return fmt.Errorf("partition %d has sectors %d to %d; the disk has only sectors %d to %d for partitions",
				p.Number, p.First, p.Last, t.firstUsable, t.lastUsable())
		case i > 0 && p.First <= sorted[i-1].Last:
			return fmt.Errorf("partitions %d and %d overlap", sorted[i-1].Number, p.Number)
		}
		numbers[p.Number] = true
	}
	return nil
}

// Renew gives the disk and its partitions random GUIDs, which tell it from other copies of
// the same image.
func (t *Table) Renew() {
	t.Disk = RandomGUID()
	for i := range t.Partitions {
		t.Partitions[i].ID = RandomGUID()
	}
}
