package blockdev_test

import (
	"bytes"
	"encoding/binary"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"skep/appliance/boot/blockdev"
	"skep/store/needs"
)

var update = flag.Bool("update", false, "make the template anew, with mkfs.ext4")

const nobody = "00000000-0000-0000-0000-000000000000"

// TestTemplate makes the template with -update; else it checks the one that is there.
func TestTemplate(t *testing.T) {
	if !*update {
		f := formatted(t)
		out, err := exec.CommandContext(t.Context(), needs.Program(t, "e2fsck"), "-fn", f.Name()).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "SWARMDATA: 11/") {
			t.Errorf("e2fsck: %v\n%s", err, out)
		}
		return
	}
	image := filepath.Join(t.TempDir(), "image")
	mkfs := exec.CommandContext(t.Context(), needs.Program(t, "mkfs.ext4"), "-q", "-F", "-L", "SWARMDATA", "-U", nobody, "-b", "4096", "-I", "256",
		"-i", "16384", "-m", "0", "-J", "size=64", "-O", "64bit,metadata_csum,metadata_csum_seed",
		"-E", "resize=2147483648,lazy_itable_init=1,lazy_journal_init=1,nodiscard,hash_seed="+strings.Replace(nobody, "0", "1", 1), image, "192M")
	mkfs.Env = append(os.Environ(), "E2FSPROGS_FAKE_TIME=1")
	if out, err := mkfs.CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v\n%s", err, out)
	}
	b, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	out := binary.LittleEndian.AppendUint64(nil, uint64(len(b)))
	for i := 0; i < len(b); i += 4096 {
		if block := b[i : i+4096]; !bytes.Equal(block, make([]byte, 4096)) {
			out = append(binary.LittleEndian.AppendUint32(out, uint32(i/4096)), block...)
		}
	}
	w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("template.zst", w.EncodeAll(out, nil), 0o644); err != nil {
		t.Fatal(err)
	}
}

func formatted(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := blockdev.FormatExt4(f); err != nil {
		t.Fatal(err)
	}
	return f
}

func probe(t *testing.T, f *os.File, want blockdev.Ext4State) {
	t.Helper()
	if got, err := blockdev.ProbeExt4(f); got != want || err != nil {
		t.Errorf("Probe() = %v, %v; want %v", got, err, want)
	}
}

func zero(t *testing.T, f *os.File, at int64, length int) {
	t.Helper()
	if _, err := f.WriteAt(make([]byte, length), at); err != nil {
		t.Fatal(err)
	}
}

func TestProbe_TellsDamagedFromEmpty(t *testing.T) {
	f := formatted(t)
	probe(t, f, blockdev.Ext4Formatted)

	zero(t, f, 0, 4096) // as when Format was interrupted: nobody has used it
	probe(t, f, blockdev.Ext4Empty)

	const uuid = 32768*4096 + 0x68 // of the second copy
	if _, err := f.WriteAt([]byte{1}, uuid); err != nil {
		t.Fatal(err)
	}
	probe(t, f, blockdev.Ext4Unknown) // it was in use

	if err := blockdev.EraseExt4(f, 0); err != nil {
		t.Fatal(err)
	}
	probe(t, f, blockdev.Ext4Empty)
	if _, err := f.WriteAt([]byte("XFSB"), 0); err != nil {
		t.Fatal(err)
	}
	probe(t, f, blockdev.Ext4Unknown)
}

func TestHasSuperblock_TellsAFileSystemFromNoise(t *testing.T) {
	const second = 32768 * 4096
	f := formatted(t)
	noise := bytes.Repeat([]byte{0x53, 0xef}, 2048) // it has the magic number
	for _, step := range []struct {
		name  string
		at    int64
		bytes []byte
		want  bool
	}{
		{"a new file system", 0, nil, true},
		{"an interrupted formatting", 0, noise, false},
		{"a used one without its first block", second + 0x68, []byte{1}, true},
		{"noise", second, noise, false},
	} {
		if _, err := f.WriteAt(step.bytes, step.at); err != nil {
			t.Fatal(err)
		}
		if got, err := blockdev.HasExt4Superblock(f); got != step.want || err != nil {
			t.Errorf("%s: got %v, %v", step.name, got, err)
		}
	}
	if _, err := blockdev.HasExt4Superblock(bytes.NewReader(noise)); err == nil {
		t.Error("what cannot be read counts as empty")
	}
}
