package boot

import (
	"fmt"
	"io"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/crypt"
)

// The OS image has no data partition; the first boot adds one in the free space after the system partitions. That
// partition must be formatted once and never again, although a damaged one can look empty. Two attributes in the
// partition table tell the cases apart:
//
//   - [gpt.Fresh], on the partition SWARM-CONFIG, says that the space after the system may be overwritten. A new
//     image has it, and a reset sets it.
//   - wasUsed, on the data partition, says that the partition has had a file system.
//
// The data partition is formatted only if Fresh is set and wasUsed is not.

// diskIO reads and writes a whole disk.
type diskIO interface {
	io.ReaderAt
	io.WriterAt
}

// findData returns the data partition, and adds it to the table if it is missing there. It sets [gpt.Fresh] if the
// partition's content shows that formatting it loses nothing. The caller writes the table.
func (d *disk) findData(f diskIO) (p *gpt.Partition, added bool, err error) {
	if p = d.table.Find(dataPartition); p == nil {
		p = d.unnamedData(f)
	}
	if p == nil {
		p, err = d.addData(f)
		return p, true, err
	}
	// With neither attribute, another tool created this partition. It may start in the middle of old data, where
	// there is no header, so it counts as unused only if samples from all over it are blank, or if our own formatting
	// of it was interrupted.
	if p.Attributes&wasUsed == 0 && !d.isFresh() {
		content := d.content(f, *p)
		blank, _ := blockdev.IsBlank(content, content.Size()) // after a read error, it does not count as blank
		if blank || blockdev.Ext4Unfinished(content) {
			d.table.Find(configPartition).Attributes |= gpt.Fresh
		}
	}
	return p, false, nil
}

// isFresh reports whether the space after the system partitions may be overwritten.
func (d *disk) isFresh() bool { return d.table.Find(configPartition).Attributes&gpt.Fresh != 0 }

// isUnused reports whether the table allows the data partition to be formatted.
func (d *disk) isUnused() bool {
	return d.isFresh() && d.table.Find(dataPartition).Attributes&wasUsed == 0
}

// noteUse marks the data partition as used, and reports whether that has changed the table.
func (d *disk) noteUse() (changed bool) {
	data := d.table.Find(dataPartition)
	changed = d.isFresh() || data.Attributes&wasUsed == 0
	data.Attributes |= wasUsed
	d.table.Find(configPartition).Attributes &^= gpt.Fresh
	return changed
}

func (d *disk) content(f io.ReaderAt, p gpt.Partition) *io.SectionReader {
	start, length := d.table.Extent(p)
	return io.NewSectionReader(f, start, length)
}

// unnamedData finds a data partition that has lost its name in the table, as when a user recreates the entry with
// fdisk. It recognises the partition by the label of its content, and restores the name. It returns nil if there is
// none.
func (d *disk) unnamedData(f io.ReaderAt) *gpt.Partition {
	for i := range d.table.Partitions {
		p := &d.table.Partitions[i]
		c := blockdev.Probe(d.content(f, *p))
		ourKind := c.Kind == "ext4" || c.Kind == "luks"
		if c.Label == templateLabel && ourKind {
			p.Name = dataPartition
			return p
		}
	}
	return nil
}

// addData adds a data partition to the table. Unless it finds old data to keep there, it also gives the disk new
// GUIDs, because all disks that were written from one image start with the same ones.
func (d *disk) addData(f diskIO) (*gpt.Partition, error) {
	p, err := d.table.Add(gpt.Partition{Type: gpt.LinuxData, Name: dataPartition}, 0)
	if err != nil {
		return nil, err
	}
	start, length := d.table.Extent(*p)
	if length < minDataSize {
		return nil, fmt.Errorf("disk %s is too small: it has %d MB free after the system partitions, and the data partition needs at least %d MB", d.name, length>>20, minDataSize>>20)
	}
	if !d.isFresh() {
		switch found, err := hasHeader(d.content(f, *p)); {
		case err != nil:
			return nil, fmt.Errorf("disk %s: %w", d.name, err)
		case found: // the data is still there, and only the entry was deleted, as when a user resizes it by hand
			p.Attributes |= wasUsed
			return p, nil
		}
	}
	// The space may be overwritten, or has no file system, so the partition is a new one.
	d.table.Find(configPartition).Attributes |= gpt.Fresh
	d.table.Renew()
	// An earlier installation may have left a partition here. If it was encrypted, erasing its keys makes it unreadable.
	// If not, its superblocks must go, or the old file system would be mounted again.
	if _, err := f.WriteAt(make([]byte, keysSize), start); err != nil {
		return nil, fmt.Errorf("erase the old keys: %w", err)
	}
	return p, blockdev.EraseExt4(f, start)
}

// hasHeader reports whether a partition has either copy of the header of a file system or of an
// encrypted volume.
func hasHeader(r io.ReaderAt) (bool, error) {
	found, err := blockdev.HasExt4Superblock(r)
	if found || err != nil {
		return found, err
	}
	return crypt.HasHeader(r)
}
