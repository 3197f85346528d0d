package boottest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/net/link/vmtest"
	"skep/store/needs"
)

const writesInit = `#!/bin/busybox sh
export PATH=/bin:/usr/sbin:/sbin SKEP_TEST_ALL=1
/bin/busybox --install -s /bin
mount -t proc proc /proc && mount -t sysfs sysfs /sys && mount -t devtmpfs dev /dev && modprobe loop &&
	/writes.test -test.v && /treesync.test -test.v -test.short -test.run EveryKindOfWrite
echo "the tests have ended with $?."
poweroff -f
`

// Tracepoints differ between kernels, and the machine that runs the tests has only one.
func TestKernels_ReportEveryWrite(t *testing.T) {
	if !*vm {
		needs.Missing(t, "takes minutes: make test-image runs it, and so does -args -vm")
	}
	t.Parallel()
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-o", dir, "skep/exec/writes", "skep/exec/treesync")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	ofImage, _ := filepath.Glob("../../bin/debian/linux-image-*-cloud-amd64_*")
	if err := os.WriteFile(filepath.Join(dir, "init"), []byte(writesInit), 0o700); err != nil || len(ofImage) == 0 {
		t.Fatalf("%v, and %d kernels of the image: make test-image fetches one", err, len(ofImage))
	}
	for name, k := range map[string]vmtest.Kernel{"Debian": vmtest.FindKernel(t), "image": vmtest.KernelIn(t, ofImage[len(ofImage)-1])} {
		t.Run(name, func(t *testing.T) {
			i := vmtest.NewInitrd(t)
			for _, empty := range []string{"tmp", "proc", "sys", "dev"} {
				i.Dir(empty)
			}
			for _, file := range []string{"init", "writes.test", "treesync.test"} {
				i.Copy(file, filepath.Join(dir, file))
			}
			i.Copy("bin/busybox", needs.Program(t, "busybox"))
			i.Program("mkfs.ext4")
			i.Modules(k, "loop")
			// Secure Boot locks the kernel down like this.
			if log := vmtest.Boot(t, k, i.Finish(), "lockdown=integrity"); !strings.Contains(log, "ended with 0.") || strings.Contains(log, "--- SKIP") {
				t.Error(log)
			}
		})
	}
}
