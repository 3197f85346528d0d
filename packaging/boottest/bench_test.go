package boottest_test

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"testing"

	"skep/appliance/nodetest"
)

// BenchmarkImage is the size of what make image makes, and the time of its first start by
// the clock of its kernel.
func BenchmarkImage(b *testing.B) {
	dir := b.TempDir()
	tool(b, "../..", "go", "run", "./packaging/disk", "image", "-version", "test", "-binary", nodetest.Binary(b), "-out", dir)
	packed, err := os.Stat(dir + "/skep-test-amd64.img.zst")
	if err != nil {
		b.Fatal(err)
	}
	tool(b, dir, "zstd", "-qd", packed.Name(), "-o", "disk.img")
	m := start(b, dir, "first", append(ownDisk(b, dir, dir+"/disk.img"),
		"-netdev", "user,id=u,restrict=on", "-device", "virtio-net-pci,netdev=u,romfile=")...)
	log := m.until(`MARK \S+ api`, func(context.Context) (string, error) {
		text, err := os.ReadFile(m.log)
		return string(text), err
	})
	for _, mark := range regexp.MustCompile(`MARK (\S+) (\w+)`).FindAllStringSubmatch(log, -1) {
		at, _ := strconv.ParseFloat(mark[1], 64)
		b.ReportMetric(at, mark[2]+"-s")
	}
	b.ReportMetric(float64(packed.Size())/1e6, "MB")
}
