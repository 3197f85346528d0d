package diskimage_test

import (
	"os"
	"strings"
	"testing"

	"skep/admin/cli/diskimage"
)

func TestConfigure_ChangesAQcow2(t *testing.T) {
	raw := newImage(t, diskimage.ConfigName)
	path := raw + ".qcow2"
	tool(t, "qemu-img", "convert", "-O", "qcow2", raw, path)
	tool(t, "qemu-img", "resize", path, "32G")
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	disk, size, err := diskimage.InFile(f)
	if err != nil || size != 32<<30 {
		t.Fatalf("%d bytes, %v", size, err)
	}
	text := strings.Repeat("0123456789", 50_000)
	if err := diskimage.Configure(disk, size, []diskimage.File{{Name: "large", Data: []byte(text)}}, func([]string) error { return nil }); err != nil {
		t.Fatal(err)
	}
	tool(t, "qemu-img", "check", path)
	tool(t, "qemu-img", "convert", "-O", "raw", path, raw)
	if got := tool(t, "mtype", "-i", raw+"@@"+offset, "::/large"); got != text {
		t.Errorf("got %d bytes; want %d", len(got), len(text))
	}
}
