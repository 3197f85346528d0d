package diskimage_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"skep/admin/cli/diskimage"
	"skep/admin/osimage/gpt"
	"skep/store/needs"
)

const offset = "1M" // of SWARM-CONFIG, as mtools have it

// newImage makes a disk with the partition SWARM-CONFIG as the image's builder does.
func newImage(t *testing.T, names ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk.img")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	const size = 24 << 20
	table, err := gpt.New(gpt.NamedGUID("test"), size, 512)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if _, err := table.Add(gpt.Partition{Type: gpt.BasicData, Name: name}, 16<<20); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Truncate(size), table.Write(f)); err != nil {
		t.Fatal(err)
	}
	tool(t, "mkfs.vfat", "-F", "12", "-n", "SWARM", "-i", "53574d01", "-h", "2048", "--offset", "2048", path, "16384")
	return path
}

// tool runs one of the programs that people edit the partition with.
func tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), needs.Program(t, name), args...)
	cmd.Env = append(os.Environ(), "MTOOLS_SKIP_CHECK=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return string(out)
}

// checkVolume has fsck.vfat look at the partition.
func checkVolume(t *testing.T, image string) {
	t.Helper()
	data, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	volume := filepath.Join(t.TempDir(), "volume")
	if err := os.WriteFile(volume, data[1<<20:17<<20], 0o600); err != nil {
		t.Fatal(err)
	}
	tool(t, "fsck.vfat", "-n", volume)
}

func configure(t *testing.T, path string, files ...diskimage.File) (names []string, err error) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	err = diskimage.Configure(f, info.Size(), files, func(all []string) error { names = all; return nil })
	return names, err
}

func TestConfigure_WritesWhatOtherProgramsRead(t *testing.T) {
	image := newImage(t, diskimage.ConfigName)
	old := filepath.Join(t.TempDir(), "swarm.yaml")
	if err := os.WriteFile(old, bytes.Repeat([]byte("# a long comment\r\n"), 4000), 0o600); err != nil {
		t.Fatal(err)
	}
	tool(t, "mcopy", "-i", image+"@@"+offset, old, "::/")
	tool(t, "mmd", "-i", image+"@@"+offset, "::/folder")
	want := map[string]string{"SWARM.yaml": "hostname: mgr1\n", "a-long-name.of.images.tar.zst": strings.Repeat("0123456789abcdef", 200_000), "token": "SWMTKN", "a-long-name.of.images.zst": "x", "cluster": strings.Repeat("x", 4096), "empty": ""}
	for range 3 {
		for name, text := range want {
			if _, err := configure(t, image, diskimage.File{Name: name, Data: []byte(text)}); err != nil {
				t.Fatal(err)
			}
		}
		checkVolume(t, image)
	}
	for name, text := range want {
		if got := tool(t, "mtype", "-i", image+"@@"+offset, "::/"+name); got != text {
			t.Errorf("%s: got %d bytes, %.40q", name, len(got), got)
		}
	}
	names, err := configure(t, image)
	if got := strings.ToLower(strings.Join(names, " ")); err != nil || !strings.Contains(got, "swarm.yaml") || len(names) != len(want) {
		t.Errorf("got %q, %v", names, err)
	}
}

func TestConfigure_LeavesADiskAloneThatItCannotFinish(t *testing.T) {
	image, other, broken := newImage(t, diskimage.ConfigName), newImage(t, "DATA"), newImage(t, diskimage.ConfigName)
	f, err := os.OpenFile(broken, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = f.WriteAt(make([]byte, 512), 1<<20); err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	small := diskimage.File{Name: "swarm.yaml", Data: []byte("x")}
	for _, tt := range []struct {
		path string
		file diskimage.File
		want string
	}{
		{image, diskimage.File{Name: "big", Data: make([]byte, 17<<20)}, "big: not enough space: the file needs 17408 KiB"},
		{image, diskimage.File{Name: "../x"}, `invalid name "../x" for a file`},
		{other, small, "not a Skep OS image: it has no partition SWARM-CONFIG"},
		{broken, small, "partition SWARM-CONFIG: not a FAT12 file system"},
		{plain, small, "not a Skep OS image"},
	} {
		before, err := os.ReadFile(tt.path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = configure(t, tt.path, small, tt.file); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("want %q, got %v", tt.want, err)
		}
		if after, err := os.ReadFile(tt.path); err != nil || !bytes.Equal(before, after) {
			t.Errorf("%s: the disk changed", tt.want)
		}
	}
}

func TestWrite_UnpacksAndConfigures(t *testing.T) {
	image := newImage(t, diskimage.ConfigName)
	data, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	enc, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	packed, cut := image+".zst", image+".cut.zst"
	whole := enc.EncodeAll(data, nil)
	if err := errors.Join(os.WriteFile(packed, whole, 0o600), os.WriteFile(cut, whole[:len(whole)-9], 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := measured(t, cut); err == nil {
		t.Error("an image that is cut off was taken for a whole one")
	}
	for _, from := range []string{image, packed} {
		to := write(t, from, "to.img", 0, diskimage.File{Name: "swarm.yaml", Data: []byte("hostname: mgr1\n")})
		if info, err := os.Stat(to); err != nil || info.Size() != int64(len(data)) {
			t.Fatalf("%s: got %v, %v", from, info, err)
		}
		if got := tool(t, "mtype", "-i", to+"@@"+offset, "::/swarm.yaml"); got != "hostname: mgr1\n" {
			t.Errorf("%s: got %q", from, got)
		}
	}
}
