package host_test

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"skep/store/needs"
)

var (
	pkg    = flag.String("deb", "", "install this package on a clean Debian")
	others = flag.String("others", "", "the folder with two .rpm and a .tar.gz to install there")
)

// said are the lines that the script inside has for the test outside.
var said = regexp.MustCompile(`(?m)^TEST .*$`)

// TestDebian_PackageLives runs a clean Debian in namespaces, with its systemd, and
// installs, upgrades, removes and purges the package there.
func TestDebian_PackageLives(t *testing.T) {
	if *pkg == "" {
		needs.Missing(t, "takes a package: make test-image, or make packages and -args -deb $PWD/bin/skep_*.deb")
	}
	root := clean(t, "life")
	// The newer one differs in its version, and in the last byte of the binary. nfpm writes an empty list of conffiles as
	// one blank line, which dpkg installs but dpkg-deb packs only with --nocheck.
	output(t, "sh", "-ec", `dpkg-deb -R "$0" "$1/deb"
		for v in 1 2; do
			printf x >>"$1/deb/usr/bin/skep"
			sed -i "s/^Version: .*/Version: $v/" "$1/deb/DEBIAN/control"
			dpkg-deb --nocheck --root-owner-group -Zgzip -z1 -b "$1/deb" "$1/test/$v.deb"
		done`, *pkg, root)
	live(t, root, "life")
}

// TestOthers_LiveAsWell does much of that with the packages for other systems.
func TestOthers_LiveAsWell(t *testing.T) {
	if *others == "" {
		needs.Missing(t, "takes packages of two versions: make test-image, or -args -others FOLDER")
	}
	root := clean(t, "others", "rpm")
	output(t, "sh", "-ec", `n=0; for f in "$0"/*.rpm; do n=$((n + 1)); cp "$f" "$1/$n.rpm"; done; cp "$0"/*.tar.gz "$1/skep.tar.gz"`, *others, root+"/test")
	live(t, root, "others")
}

// clean is the root of a clean Debian that runs a script when it starts.
func clean(t *testing.T, script string, packages ...string) string {
	t.Helper()
	root := t.TempDir()
	system := strings.TrimSpace(output(t, "../../packaging/scripts/debian", packages...))
	output(t, "tar", "-C", root, "-xf", system)
	output(t, "mkdir", "-p", root+"/test", root+"/etc/systemd/system/multi-user.target.wants")
	output(t, "cp", "testdata/"+script+".sh", root+"/test/test.sh")
	output(t, "cp", "../../appliance/e2e/nodetest/everykind.sh", root+"/test")
	output(t, "cp", "testdata/test.service", root+"/etc/systemd/system")
	output(t, "ln", "-s", "../test.service", root+"/etc/systemd/system/multi-user.target.wants")
	return root
}

// live runs the system and compares what its script says.
func live(t *testing.T, root, script string) {
	t.Helper()
	log := run(t, root)
	if !strings.Contains(log, "\nTEST end\n") && strings.Contains(log, "\nTEST power off\n") {
		log = run(t, root)
	}
	want, err := os.ReadFile("testdata/" + script + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(said.FindAllString(log, -1), "\n") + "\n"
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("-want +got\n%s\n%s", diff, log)
	}
}

// run boots the system, and returns what its script printed until its end, or until
// the system powered off.
func run(t *testing.T, root string) (log string) {
	t.Helper()
	runtime.LockOSThread() // the system dies with the thread that started it
	defer runtime.UnlockOSThread()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "testdata/boot.sh", root)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it is killed, or powers off
		cancel()
		close(ended)
	}()
	for ctx.Err() == nil && !strings.Contains(log, "\nTEST end\n") {
		time.Sleep(200 * time.Millisecond)
		b, _ := os.ReadFile(filepath.Join(root, "test", "log")) // not there yet
		log = string(b)
	}
	cancel()
	<-ended
	return log
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return string(out)
}
