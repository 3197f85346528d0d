package diskimage_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skep/admin/cli/diskimage"
	"skep/admin/osimage"
)

func anyNames([]string) error { return nil }

func uncounted(int64) {}

func measured(t *testing.T, path string, files ...diskimage.File) (*diskimage.Image, error) {
	t.Helper()
	m, err := diskimage.Open(path, files, anyNames)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m, m.Measure(t.Context(), uncounted)
}

// write writes an image to a new file of that name and size.
func write(t *testing.T, from, name string, size int64, files ...diskimage.File) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	m, err := measured(t, from, files...)
	if err == nil {
		_, err = m.WriteFile(t.Context(), path, size, uncounted)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func configureFile(t *testing.T, path string, files ...diskimage.File) error {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	return diskimage.ConfigureFile(f, files, anyNames)
}

func TestWriteFile_WritesWhatQEMUReads(t *testing.T) {
	const size = 32 << 30
	image := newImage(t, diskimage.ConfigName)
	large := diskimage.File{Name: "large", Data: bytes.Repeat([]byte("0123456789"), 50_000)}
	if err := configureFile(t, image, large); err != nil {
		t.Fatal(err)
	}
	qcow := image + ".qcow2"
	tool(t, "qemu-img", "convert", "-O", "qcow2", image, qcow)
	tool(t, "qemu-img", "resize", qcow, "32G")
	for name, format := range map[string]string{"new.disk": "raw", "new.qcow2": "qcow2", "NEW.VHD": "vpc", "new.vmdk": "vmdk"} {
		path := write(t, qcow, name, size-512)
		if format == "qcow2" || format == "vmdk" { // qemu-img checks no others
			tool(t, "qemu-img", "check", "-f", format, path)
		}
		if info := tool(t, "qemu-img", "info", "-f", format, path); format != "raw" && !strings.Contains(info, "(34359738368 bytes)") {
			t.Errorf("%s: %s", name, info)
		}
		var stat syscall.Stat_t
		if err := syscall.Stat(path, &stat); err != nil || stat.Blocks*512 > 4<<20 {
			t.Errorf("%s takes %d KiB, %v", name, stat.Blocks/2, err)
		}
		// All but the two partition tables, which have new GUIDs.
		between := func(path, format string) string {
			return "driver=raw,offset=17408,size=25131520,file.driver=" + format + ",file.file.filename=" + path
		}
		tool(t, "qemu-img", "compare", "--image-opts", between(image, "raw"), between(path, format))
		tool(t, "qemu-img", "dd", "-f", format, "bs=1M", "count=24", "if="+path, "of="+path+".raw")
		if out := tool(t, "sgdisk", "-v", path+".raw"); !strings.Contains(out, "No problems found") {
			t.Errorf("%s: %s", name, out)
		}
	}
}

func TestWriteFile_WritesAQcow2ThatCanBeChanged(t *testing.T) {
	path := write(t, newImage(t, diskimage.ConfigName), "new.qcow2", 1<<30, diskimage.File{Name: "one", Data: []byte("1")})
	if err := configureFile(t, path, diskimage.File{Name: "two", Data: bytes.Repeat([]byte("2"), 200_000)}); err != nil {
		t.Fatal(err)
	}
	tool(t, "qemu-img", "check", path)
	raw := write(t, path, "new.img", 1<<30)
	if got := tool(t, "mtype", "-i", raw+"@@"+offset, "::/one") + tool(t, "mtype", "-i", raw+"@@"+offset, "::/two"); got != "1"+strings.Repeat("2", 200_000) {
		t.Errorf("got %d bytes", len(got))
	}
}

func newISO(t *testing.T, label string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "os.iso")
	tool(t, "xorriso", "-as", "mkisofs", "-V", label, "-o", path, t.TempDir())
	return path
}

func TestISO_TakesFiles(t *testing.T) {
	path := write(t, newISO(t, "SWARM"), "new.iso", 0, diskimage.File{Name: "swarm.yaml", Data: make([]byte, 9000)}, diskimage.File{Name: "token", Data: []byte("t")})
	if err := configureFile(t, path, diskimage.File{Name: "swarm.yaml", Data: []byte("new")}); err != nil {
		t.Fatal(err)
	}
	data, _ := os.ReadFile(path)
	files, err := osimage.ReadISOFiles(bytes.NewReader(data))
	if err != nil || len(files) != 2 || string(files["swarm.yaml"]) != "new" || string(files["token"]) != "t" {
		t.Errorf("got %q, %v", files, err)
	}
	tool(t, "xorriso", "-indev", path, "-ls", "/")
	if err := configureFile(t, newISO(t, "OTHER")); err == nil {
		t.Error("another ISO was changed")
	}
}

func TestCheckName_RefusesOtherFormats(t *testing.T) {
	for from, names := range map[string]string{
		newImage(t, diskimage.ConfigName): "a.vhdx a.vdi a.ova a.img.zst a.gz a.xz a.iso",
		newISO(t, "SWARM"):                "a.qcow2 a.vhd a.vmdk a.img a.iso.gz",
	} {
		m, err := measured(t, from)
		for name := range strings.FieldsSeq(names) {
			if refusal := m.CheckName(name); err != nil || refusal == nil || !strings.Contains(refusal.Error(), ".qcow2, .vhd") {
				t.Errorf("%s: got %v, %v", name, refusal, err)
			}
		}
	}
}

func TestWriteDevice_LeavesNothingOfTheOldDisk(t *testing.T) {
	for _, from := range []string{newImage(t, diskimage.ConfigName), newISO(t, "SWARM")} {
		path := filepath.Join(t.TempDir(), "disk")
		if err := os.WriteFile(path, bytes.Repeat([]byte("old!"), 7<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		f, openErr := os.OpenFile(path, os.O_RDWR, 0)
		m, err := measured(t, from)
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		if err = errors.Join(m.WriteDevice(t.Context(), &diskimage.Device{File: f}, uncounted), f.Close()); err != nil {
			t.Fatal(err)
		}
		data, _ := os.ReadFile(path)
		if at := bytes.Index(data, []byte("old!old!")); int64(at) != m.Size {
			t.Errorf("%s: old data at %d of %d", from, at, m.Size)
		}
		if m.ISO {
			_, err = osimage.ReadISOFiles(bytes.NewReader(data))
		} else {
			err = configureFile(t, path)
		}
		if err != nil {
			t.Error(err)
		}
	}
}
