package upgrade_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/upgrade"
)

// memory is a disk.
type memory []byte

func (m memory) WriteAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > int64(len(m)) {
		return 0, io.ErrShortWrite
	}
	return copy(m[off:], p), nil
}

func (m memory) Sync() error { return nil }

const mib = 1 << 20

// image is a disk image with one partition.
func image(t *testing.T) memory {
	t.Helper()
	m := make(memory, 8*mib)
	table, err := gpt.New(gpt.NamedGUID("disk"), int64(len(m)), 512)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = table.Add(gpt.Partition{Type: gpt.NamedGUID("type"), ID: gpt.NamedGUID("id"), Name: "SWARM-ESP"}, 4*mib); err != nil {
		t.Fatal(err)
	}
	if err = table.Write(m); err != nil {
		t.Fatal(err)
	}
	copy(m[2*mib:], "what is in it")
	return m
}

func TestWriteImage_WritesTheTableLast(t *testing.T) {
	img := image(t)
	z, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	packed := z.EncodeAll(img, nil)
	sum := sha256.Sum256(packed)
	tests := []struct {
		name string
		sent []byte
		sum  string
		size int
		want string // of the error
	}{
		{"plain", img, "", 16 * mib, ""},
		{"compressed", packed, strings.ToUpper(hex.EncodeToString(sum[:])), 16 * mib, ""},
		{"another hash", packed, strings.Repeat("0", 64), 16 * mib, "not 0000"},
		{"cut", packed[:len(packed)-9], "", 16 * mib, "unexpected EOF"},
		{"plain, and cut", img[:3*mib], "", 16 * mib, "the image is incomplete"},
		{"no image", bytes.Repeat([]byte("text "), mib), "", 16 * mib, "not a disk image"},
		{"empty", nil, "", 16 * mib, "not a disk image"},
		{"too large", img, "", 7 * mib, "the image"},
	}
	for _, tt := range tests {
		disk := make(memory, tt.size)
		copy(disk, bytes.Repeat([]byte("old"), mib))
		err := upgrade.WriteImage(t.Context(), disk, int64(len(disk)), bytes.NewReader(tt.sent), tt.sum)
		if tt.want == "" {
			if err != nil || !bytes.Equal(disk[:len(img)], img) {
				t.Errorf("%s: %v", tt.name, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
		if _, err := gpt.Read(bytes.NewReader(disk[:mib]), int64(len(disk)), 512); err == nil {
			t.Errorf("%s: left a partition table", tt.name)
		}
	}
}

// recording is a disk that notes the order of writes to its table, other writes, and syncs.
type recording struct{ steps []string }

func (r *recording) WriteAt(p []byte, off int64) (int, error) {
	r.steps = append(r.steps, map[bool]string{true: "table", false: "rest"}[off == 0])
	return len(p), nil
}

func (r *recording) Sync() error {
	r.steps = append(r.steps, "sync")
	return nil
}

func TestWriteImage_LeavesNoTableOverOtherDataInAPowerCut(t *testing.T) {
	disk := new(recording)
	if err := upgrade.WriteImage(t.Context(), disk, 16*mib, bytes.NewReader(image(t)), ""); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(slices.Compact(disk.steps), " "); got != "table sync rest sync table sync" {
		t.Errorf("the steps are: %s", got)
	}
}

func TestDropPartition_LeavesTheOthers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, image(t), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	table, err := gpt.Read(f, 8*mib, 512)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = table.Add(gpt.Partition{Type: gpt.BasicData, Name: gpt.ConfigName}, mib); err != nil {
		t.Fatal(err)
	}
	if _, err = table.Add(gpt.Partition{Type: gpt.NamedGUID("type"), ID: gpt.NamedGUID("data"), Name: "SWARM-DATA"}, mib/2); err != nil {
		t.Fatal(err)
	}
	if err = table.Write(f); err != nil {
		t.Fatal(err)
	}
	if err = upgrade.DropPartition(f, 8*mib, 512, "SWARM-DATA"); err != nil {
		t.Fatal(err)
	}
	if table, err = gpt.Read(f, 8*mib, 512); err != nil || table.Find("SWARM-DATA") != nil || table.Find("SWARM-ESP") == nil {
		t.Fatalf("got %+v, %v", table, err)
	}
	if table.Find(gpt.ConfigName).Attributes&gpt.Fresh == 0 {
		t.Error("the next start would find the data again")
	}
	if err = upgrade.DropPartition(f, 8*mib, 512, "SWARM-DATA"); err == nil {
		t.Error("dropped it twice")
	}
}

func TestDisks_AreToldByWhatTheirOwnerKnows(t *testing.T) {
	sys := t.TempDir()
	if got := upgrade.Disks(sys); got != "this machine has no disks" {
		t.Error(got)
	}
	for name, model := range map[string]string{"sda": "QEMU HARDDISK   \n", "vda": "", "loop0": "", "sr0": "QEMU DVD-ROM\n"} {
		dir := filepath.Join(sys, "block", name, "device")
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.Mkdir(filepath.Join(dir, "../queue"), 0o700)); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"size": "2097152\n", "queue/logical_block_size": "512\n"} {
			if err := os.WriteFile(filepath.Join(dir, "..", file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if model == "" {
			continue // as virtio's
		}
		if err := os.WriteFile(filepath.Join(dir, "model"), []byte(model), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := upgrade.Disks(sys); got != "choose one of sda (1.1 GB QEMU HARDDISK), vda (1.1 GB)" {
		t.Error(got)
	}
}

func TestInstallation_AcceptsAMissingNodeFile(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	if err := os.Symlink(from+"/missing", from+"/swarm.yaml"); err != nil {
		t.Fatal(err)
	}
	if err := upgrade.CopyConfiguration(upgrade.Installation{NodeFile: from + "/swarm.yaml", Beside: from + "/skep", Mount: to}); err != nil {
		t.Error(err)
	}
	if err := upgrade.CopyConfiguration(upgrade.Installation{NodeFile: from, Beside: from + "/skep", Mount: to}); err == nil {
		t.Error("a node file that cannot be read is left out")
	}
}
