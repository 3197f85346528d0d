package boottest_test

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkImage is the size of what make image makes, and the time of its first start by the clock
// of its kernel. Another machine with 384 MB and UEFI runs a service and takes that image as an update.
func BenchmarkImage(b *testing.B) {
	dir := b.TempDir()
	tool(b, "../..", "go", "run", "./packaging/disk", "image", "-version", "test", "-binary", nodetest.Binary(b), "-out", dir)
	packed, err := os.Stat(dir + "/skep-test-amd64.img.zst")
	if err != nil {
		b.Fatal(err)
	}
	disk := unpack(b, dir+"/"+packed.Name())
	marks := firstStart(b, disk)
	// From /init to the first step, Skep unpacks and starts its binary. That is not the kernel's time.
	kernel := marks["disk"] - (marks["root"] - marks["init"])
	b.ReportMetric(kernel, "disk-s")
	b.ReportMetric(marks["api"], "api-s")
	b.ReportMetric(marks["api"]-kernel, "own-s")
	b.ReportMetric(float64(packed.Size())/1e6, "MB")
	b.ReportMetric(smallUpdate(b, firmwares[1], dir, disk).Seconds(), "update-s")
}

// firstStart returns the times at which the steps of a boot begin.
func firstStart(b *testing.B, disk string) map[string]float64 {
	b.Helper()
	dir := b.TempDir()
	m := start(b, dir, "first", append(ownDisk(b, dir, disk), "-netdev", "user,id=u,restrict=on", "-device", "virtio-net-pci,netdev=u,romfile=")...)
	log := m.until(`MARK \S+ api`, func(context.Context) (string, error) {
		text, err := os.ReadFile(m.log)
		return string(text), err
	})
	m.cutPower()
	marks := map[string]float64{}
	for _, mark := range regexp.MustCompile(`MARK (\S+) (\w+)`).FindAllStringSubmatch(log, -1) {
		marks[mark[2]], _ = strconv.ParseFloat(mark[1], 64)
	}
	first := regexp.MustCompile(`([\d.]+)\] Run /init`).FindStringSubmatch(log)
	if first == nil {
		b.Fatal("the kernel has not said when it ran /init")
	}
	marks["init"], _ = strconv.ParseFloat(first[1], 64)
	return marks
}
