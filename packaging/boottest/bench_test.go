package boottest_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkImage is the size of what make image makes, and the time of its first start by the clock
// of its kernel. Another machine with 384 MB and UEFI, which leaves the least memory, runs a service
// and takes that image as an update.
func BenchmarkImage(b *testing.B) {
	dir := b.TempDir()
	tool(b, "../..", "go", "run", "./packaging/disk", "image", "-version", "test", "-binary", nodetest.Binary(b), "-out", dir)
	packed, err := os.Stat(dir + "/skep-test-amd64.img.zst")
	if err != nil {
		b.Fatal(err)
	}
	disk := unpack(b, dir+"/"+packed.Name())
	marks := firstStart(b, disk)
	b.ReportMetric(marks["disk"], "disk-s")
	b.ReportMetric(marks["api"], "api-s")
	b.ReportMetric(marks["api"]-marks["disk"], "own-s")
	b.ReportMetric(float64(packed.Size())/1e6, "MB")
	b.ReportMetric(smallUpdate(b, dir, disk).Seconds(), "update-s")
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
	return marks
}

// smallUpdate returns the time from an update's beginning until the service answers on the new system.
func smallUpdate(b *testing.B, files, disk string) time.Duration {
	b.Helper()
	dir, api, web := b.TempDir(), port(b), port(b)
	o := newOperator(b, api)
	o.lines += tool(b, o.dir, o.binary, "os", "key", "key")
	o.writeNodeFile(disk + "@@1M")
	update := o.update("next", files+"/vmlinuz", files+"/microcode.cpio", files+"/initrd.zst")
	m := start(b, dir, "small", append(append(firmwares[1].arguments(b), ownDisk(b, dir, disk)...),
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, web),
		"-device", "virtio-net-pci,netdev=u,romfile=")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("", o.skep("service", "create", "-d", "--name", "web", "-p", "8080:80", "skep/hello"))
	m.until("hostname: ", page(web))
	began := time.Now()
	m.once("Restarting with next", o.skep("os", "update", "--detach", update))
	m.until("B +next +", o.skep("os", "status"))
	m.until("hostname: ", page(web))
	took := time.Since(began)
	m.until("B +next +runs\n", o.skep("os", "status"))
	m.powerOff()
	return took
}
