package boot

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/blockdev"
)

const (
	// dataStart is where the data partition of [newDisk] begins.
	dataStart = 2 << 20
	// secondSuperblock is the offset of that in a file system.
	secondSuperblock = 32768 * 4096
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDisk returns a sparse disk that has only a partition for the node file, and texts by their offsets
// behind that.
func newDisk(t *testing.T, content map[int64]string) (*disk, *os.File) {
	t.Helper()
	const size = 300 << 20
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Truncate(size))
	for at, text := range content {
		_, err = f.WriteAt([]byte(text), dataStart+at)
		check(t, err)
	}
	table, err := gpt.New(gpt.NamedGUID("disk"), size, 512)
	check(t, err)
	_, err = table.Add(gpt.Partition{Type: gpt.BasicData, Name: configPartition}, 1<<20)
	check(t, err)
	return &disk{name: "vda", table: table}, f
}

func head(t *testing.T, f io.ReaderAt) []byte {
	t.Helper()
	b := make([]byte, 64<<10)
	_, err := f.ReadAt(b, dataStart)
	check(t, err)
	return b
}

func TestFindData_GivesUpOnlyWhatItsOwnerHasGivenUp(t *testing.T) {
	var (
		plain      = map[int64]string{1024 + 0x38: "\x53\xef", 1024 + 0x78: templateLabel}
		encrypted  = map[int64]string{0: "LUKS\xba\xbe\x00\x02", 24: templateLabel}
		headless   = map[int64]string{secondSuperblock + 0x38: "\x53\xef", secondSuperblock + 0x68: "uuid"}
		secondOnly = map[int64]string{16 << 10: "SKUL\xba\xbe"}
		middle     = map[int64]string{1 << 20: "rows"}
		unfinished = map[int64]string{4096: "groups", secondSuperblock + 0x38: "\x53\xef", secondSuperblock + 0x78: templateLabel}
		named      = &gpt.Partition{Name: dataPartition}
		used       = &gpt.Partition{Name: dataPartition, Attributes: wasUsed}
	)
	for name, c := range map[string]struct {
		content map[int64]string
		entry   *gpt.Partition
		fresh   bool
		formats bool
	}{
		"a new disk":                         {fresh: true, formats: true},
		"a new disk with an earlier image":   {formats: true},
		"that over another system":           {content: middle, formats: true},
		"a reset, or an image over old data": {content: plain, fresh: true, formats: true},
		"the same, encrypted":                {content: encrypted, fresh: true, formats: true},
		"a second start before the key":      {content: middle, entry: named, fresh: true, formats: true},
		"an empty partition made by hand":    {entry: named, formats: true},
		"an earlier version was interrupted": {content: unfinished, entry: named, formats: true},

		"a deleted entry":                    {content: plain},
		"a deleted entry, encrypted":         {content: encrypted},
		"a deleted entry and superblock":     {content: headless},
		"a deleted entry and first header":   {content: secondOnly},
		"an entry made anew":                 {content: encrypted, entry: named},
		"an entry without a name":            {content: plain, entry: &gpt.Partition{}},
		"an entry without a name, encrypted": {content: encrypted, entry: &gpt.Partition{}},
		"an entry with a wrong start":        {content: middle, entry: named},
		"a used partition that is all zeros": {entry: used},
		"a reset that an old version did":    {content: plain, entry: used, fresh: true},
	} {
		t.Run(name, func(t *testing.T) {
			d, f := newDisk(t, c.content)
			if c.fresh {
				d.table.Find(configPartition).Attributes |= gpt.Fresh
			}
			if c.entry != nil {
				_, err := d.table.Add(gpt.Partition{Type: gpt.LinuxData, Name: c.entry.Name, Attributes: c.entry.Attributes}, 0)
				check(t, err)
			}
			before := head(t, f)
			p, added, err := d.findData(f)
			check(t, err)
			if p != d.table.Find(dataPartition) || p.Number != 2 || added != (c.entry == nil) {
				t.Fatalf("got %+v, added: %v", p, added)
			}
			content, err := blockdev.ProbeExt4(d.content(f, *p))
			check(t, err)
			if d.isUnused() != c.formats || mayFormat(content, !d.isUnused()) != c.formats {
				t.Errorf("unused: %v, content: %v; want formatted: %v", d.isUnused(), content, c.formats)
			}
			if !c.formats && !bytes.Equal(before, head(t, f)) {
				t.Error("its bytes were changed")
			}
			if isNew := added && c.formats; isNew == (d.table.Disk == gpt.NamedGUID("disk")) {
				t.Errorf("the disk's GUID is %v", d.table.Disk)
			}
			if d.noteUse(); d.isFresh() || d.isUnused() || d.noteUse() {
				t.Errorf("after a mount the table is %+v", d.table.Partitions)
			}
		})
	}
}

func TestFindData_LeavesAStrangersPartitionAlone(t *testing.T) {
	for _, content := range []map[int64]string{{0: "LUKS\xba\xbe\x00\x02"}, {1024 + 0x38: "\x53\xef", 1024 + 0x78: "photos"}} {
		d, f := newDisk(t, content)
		_, err := d.table.Add(gpt.Partition{Type: gpt.LinuxData}, 8<<20)
		check(t, err)
		if p, _, err := d.findData(f); err != nil || p.Number != 3 {
			t.Errorf("got %+v, %v; want a partition behind it", p, err)
		}
	}
}
