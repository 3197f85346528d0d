package gpt_test

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/store/needs"
)

const (
	mib  = 1 << 20
	size = 64 * mib
)

// image makes an empty disk in a file.
func image(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	return f
}

// tool runs sgdisk or sfdisk.
func tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), needs.Program(t, name), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func swarm(t *testing.T, sector int) *gpt.Table {
	t.Helper()
	table, err := gpt.New(gpt.NamedGUID("disk"), size, sector)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []struct {
		name   string
		typ    gpt.GUID
		length int64
	}{
		{"SWARM-CONFIG", gpt.BasicData, 16 * mib},
		{"SWARM-BIOS", gpt.BIOSBoot, mib},
		{"SWARM-ESP", gpt.EFISystem, 32 * mib},
	} {
		if _, err := table.Add(gpt.Partition{Name: p.name, Type: p.typ, ID: gpt.NamedGUID(p.name)}, p.length); err != nil {
			t.Fatal(err)
		}
	}
	return table
}

func read(t *testing.T, f io.ReaderAt, size int64) *gpt.Table {
	t.Helper()
	table, err := gpt.Read(f, size, 512)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestWrite_SatisfiesSgdisk(t *testing.T) {
	f := image(t)
	table := swarm(t, 512)
	if err := table.Write(f); err != nil {
		t.Fatal(err)
	}
	if got := tool(t, "sgdisk", "-v", f.Name()); !strings.Contains(got, "No problems found") {
		t.Error(got)
	}
	got := tool(t, "sgdisk", "-p", "-i", "3", f.Name())
	for _, want := range []string{table.Disk.String(), "C12A7328-F81F-11D2-BA4B-00A0C93EC93B", "First sector: 36864 (", "Partition name: 'SWARM-ESP'", gpt.NamedGUID("SWARM-ESP").String()} {
		if !strings.Contains(got, want) {
			t.Errorf("sgdisk does not print %q:\n%s", want, got)
		}
	}
	if got := read(t, f, size); !reflect.DeepEqual(got, table) {
		t.Errorf("read %+v; want %+v", got, table)
	}
}

func TestRead_TakesWhatSfdiskWrites(t *testing.T) {
	f := image(t)
	c := exec.CommandContext(t.Context(), needs.Program(t, "sfdisk"), "-q", f.Name())
	c.Stdin = strings.NewReader(`label: gpt
size=4MiB, type=linux, name="Bienenstöcke"
start=20MiB, size=8MiB, type=uefi, name=esp, attrs=RequiredPartition
`)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	table := read(t, f, size)
	first, esp := table.Find("Bienenstöcke"), table.Find("esp")
	if len(table.Partitions) != 2 || first == nil || first.Type != gpt.LinuxData || esp == nil || esp.Type != gpt.EFISystem || esp.Attributes != 1 {
		t.Fatalf("read %+v", table)
	}
	if start, length := table.Extent(*esp); start != 20*mib || length != 8*mib {
		t.Errorf("esp is at %d with %d bytes", start, length)
	}
	if grown, err := table.Grow(first.Number); !grown || err != nil || first.Last != esp.First-1 {
		t.Errorf("grown %v to %d, %v", grown, first.Last, err)
	}
	if err := table.Write(f); err != nil {
		t.Fatal(err)
	}
	tool(t, "sfdisk", "--verify", f.Name())
}

// A disk that is larger than the image that was written to it.
func TestGrow_FollowsTheDisk(t *testing.T) {
	f := image(t)
	if err := swarm(t, 512).Write(f); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int64{500 * mib, 800*mib + 512*7, 800*mib + 512*7} {
		if err := f.Truncate(size); err != nil {
			t.Fatal(err)
		}
		table := read(t, f, size)
		data := table.Find("SWARM-DATA")
		if data == nil {
			p, err := table.Add(gpt.Partition{Name: "SWARM-DATA", Type: gpt.LinuxData}, 0)
			if err != nil || p.Number != 4 {
				t.Fatal(p, err)
			}
		} else if _, err := table.Grow(data.Number); err != nil {
			t.Fatal(err)
		}
		if err := table.Write(f); err != nil {
			t.Fatal(err)
		}
		if got := tool(t, "sgdisk", "-v", f.Name()); !strings.Contains(got, "No problems found") {
			t.Error(got)
		}
		if start, length := table.Extent(table.Partitions[3]); start != 51*mib && start+length != size-33*512 {
			t.Errorf("%d bytes: data is at %d with %d bytes", size, start, length)
		}
	}
	table := read(t, f, 800*mib+512*7)
	if grown, err := table.Grow(4); grown || err != nil {
		t.Errorf("grew again: %v, %v", grown, err)
	}
}

// memory is a disk with little on it. It keeps what was written, by sync.
type memory struct {
	bytes   []byte
	written [][]write
}

type write struct {
	at int64
	b  []byte
}

const small = 128 << 10

// smallDisk has a table with two partitions.
func smallDisk(tb testing.TB) *memory {
	tb.Helper()
	m := &memory{bytes: make([]byte, small)}
	table, err := gpt.New(gpt.NamedGUID("disk"), small, 512)
	if err != nil {
		tb.Fatal(err)
	}
	table.Partitions = []gpt.Partition{
		{Number: 1, Type: gpt.LinuxData, First: 40, Last: 50, Name: "a"},
		{Number: 2, Type: gpt.EFISystem, First: 60, Last: 60, Name: "bee 🐝"},
	}
	if err := table.Write(m); err != nil {
		tb.Fatal(err)
	}
	return &memory{bytes: m.bytes, written: make([][]write, 1)}
}

func (m *memory) ReadAt(b []byte, at int64) (int, error) { return copy(b, m.bytes[at:]), nil }

func (m *memory) WriteAt(b []byte, at int64) (int, error) {
	if n := len(m.written); n > 0 {
		m.written[n-1] = append(m.written[n-1], write{at, slices.Clone(b)})
	}
	return copy(m.bytes[at:], b), nil
}

func (m *memory) Sync() error {
	m.written = append(m.written, nil)
	return nil
}

// Of what was written since the last sync, a power cut leaves any part.
func TestWrite_LeavesOneGoodCopyAtEachMoment(t *testing.T) {
	for _, damaged := range []int{0, 512 + 30, small - 512 + 30} {
		disk := smallDisk(t)
		disk.bytes[damaged] ^= 1
		before := slices.Clone(disk.bytes)
		table := read(t, disk, small)
		table.Partitions = table.Partitions[:1]
		if err := table.Write(disk); err != nil {
			t.Fatal(err)
		}
		for _, writes := range disk.written {
			for parts := range int(math.Pow(3, float64(len(writes)))) {
				after := &memory{bytes: slices.Clone(before)}
				for i, rest := 0, parts; i < len(writes); i, rest = i+1, rest/3 {
					copy(after.bytes[writes[i].at:], writes[i].b[:len(writes[i].b)*(rest%3)/2])
				}
				read(t, after, small)
			}
			for _, w := range writes {
				copy(before[w.at:], w.b)
			}
		}
		if got := read(t, &memory{bytes: before}, small); !reflect.DeepEqual(got, table) || len(disk.written) != 3 {
			t.Errorf("read %+v; want %+v", got, table)
		}
	}
}

func TestRead_SaysWhatIsWrong(t *testing.T) {
	tests := []struct {
		name   string
		change func(f *os.File) error
		sector int
		want   string
	}{
		{"empty", func(f *os.File) error { return f.Truncate(0) }, 512, "read the first sector: EOF"},
		{"zeros", func(f *os.File) error { return errors.Join(f.Truncate(0), f.Truncate(size)) }, 512, "no GPT"},
		{"another sector size", nil, 4096, "the partition table is for sectors of 512 bytes; the disk has 4096"},
		{"no sector size", nil, 500, "invalid sector size of 500 bytes: must be 512, 1024, 2048 or 4096"},
		{"hybrid", func(f *os.File) error { _, err := f.WriteAt([]byte{0x83}, 446+16+4); return err }, 512, "the disk has a hybrid MBR; only plain GPT is supported"},
		{"DOS table", func(f *os.File) error { _, err := f.WriteAt([]byte{0x83}, 446+4); return err }, 512, "no GPT"},
		{"both damaged", func(f *os.File) error {
			_, err := f.WriteAt([]byte{1}, 1024+50)
			_, err2 := f.WriteAt([]byte{1}, size-512+60)
			return errors.Join(err, err2)
		}, 512, "partition table: wrong checksum of the entries; its copy at the end of the disk: wrong checksum of the header"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := image(t)
			if err := swarm(t, 512).Write(f); err != nil {
				t.Fatal(err)
			}
			if test.change != nil {
				if err := test.change(f); err != nil {
					t.Fatal(err)
				}
			}
			_, err := gpt.Read(f, size, test.sector)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v; want %s", err, test.want)
			}
		})
	}
}

func TestRead_SaysThatTheDiskIsTooSmall(t *testing.T) {
	f := image(t)
	if err := swarm(t, 512).Write(f); err != nil {
		t.Fatal(err)
	}
	const want = "partition 3 has sectors 36864 to 102399; the disk has only sectors 34 to 65502 for partitions"
	if _, err := gpt.Read(f, size/2, 512); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v; want %s", err, want)
	}
}

func TestAdd_RefusesWhatDoesNotFit(t *testing.T) {
	table := swarm(t, 4096)
	for want, add := range map[string]func() error{
		"no space for partition x after": func() error {
			_, err := table.Add(gpt.Partition{Name: "x", Type: gpt.LinuxData}, 64*mib)
			return err
		},
		"is longer than 36": func() error {
			_, err := table.Add(gpt.Partition{Name: strings.Repeat("🐝", 19), Type: gpt.LinuxData}, 0)
			return err
		},
		"partition 4 has no type": func() error { _, err := table.Add(gpt.Partition{Name: "x"}, 0); return err },
		"no partition 4":          func() error { _, err := table.Grow(4); return err },
	} {
		if err := add(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want %s", err, want)
		}
	}
	if len(table.Partitions) != 3 {
		t.Errorf("a refused partition stays: %+v", table.Partitions)
	}
}

func TestGUID_IsWrittenAsOthersDo(t *testing.T) {
	for _, s := range []string{"", "C12A7328F81F11D2BA4B00A0C93EC93B", "C12A7328-F81F-11D2-BA4B-00A0C93EC93", "C12A7328-F81F-11D2-BA4B-00A0C93EC93X"} {
		if g, err := gpt.ParseGUID(s); err == nil {
			t.Errorf("%q is %s", s, g)
		}
	}
	if got := gpt.RandomGUID().String(); got[14] != '4' || !strings.ContainsRune("89AB", rune(got[19])) {
		t.Errorf("%s is not random by its version", got)
	}
}

// FuzzRead reads tables with right checksums. What can be read can be written, and
// reads the same again.
func FuzzRead(f *testing.F) {
	seed := smallDisk(f).bytes
	f.Add(seed[512:604], seed[1024:1024+256])
	f.Fuzz(func(t *testing.T, header, entries []byte) {
		m := &memory{bytes: make([]byte, small)}
		disk := m.bytes
		copy(disk, seed[:512])
		copy(disk[512:1024], header)
		copy(disk[1024:1024+128*128], entries)
		binary.LittleEndian.PutUint32(disk[512+88:], crc32.ChecksumIEEE(disk[1024:1024+128*128]))
		binary.LittleEndian.PutUint32(disk[512+16:], 0)
		length := min(binary.LittleEndian.Uint32(disk[512+12:]), 512)
		binary.LittleEndian.PutUint32(disk[512+16:], crc32.ChecksumIEEE(disk[512:512+length]))
		first, err := gpt.Read(m, small, 512)
		if err != nil {
			return
		}
		if err := first.Write(m); err != nil {
			t.Fatalf("write %+v: %v", first, err)
		}
		again, err := gpt.Read(m, small, 512)
		if err != nil || !reflect.DeepEqual(first, again) {
			t.Errorf("read %+v, %v; want %+v", again, err, first)
		}
	})
}
