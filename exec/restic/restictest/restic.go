// Package restictest starts the real programs that backups are tested against: restic, OpenSSH's server and SeaweedFS.
// The servers listen on loopback, and are stopped when the test finishes.
package restictest

import (
	"net"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"skep/store/backupspec"
	"skep/store/needs"
)

// Password is that of the repositories of every target in this package.
const Password = "correct horse"

const passwordLine = "RESTIC_PASSWORD='" + Password + "'\n"

// Folder returns the text of a target in a folder.
func Folder(dir string) string { return "RESTIC_REPOSITORY='" + dir + "'\n" + passwordLine }

// Parse reads the text of a target.
func Parse(tb testing.TB, text string) backupspec.Target {
	tb.Helper()
	target, err := backupspec.ParseTarget([]byte(text))
	must(tb, err)
	return target
}

// Command returns a call of restic on a repository in a folder or in S3.
func Command(tb testing.TB, target backupspec.Target, name string, args ...string) *exec.Cmd {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), needs.Program(tb, "restic"), args...)
	cmd.Env = []string{
		"HOME=" + tb.TempDir(), "RESTIC_REPOSITORY=" + target.Address(name), "RESTIC_PASSWORD=" + string(target.Password),
		"AWS_ACCESS_KEY_ID=" + target.AccessKey, "AWS_SECRET_ACCESS_KEY=" + string(target.SecretKey),
	}
	return cmd
}

// Run runs a command that must succeed, and returns its output.
func Run(tb testing.TB, cmd *exec.Cmd) string {
	tb.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		tb.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// freePorts returns different ports that were free a moment ago.
func freePorts(tb testing.TB, n int) (ports []int) {
	tb.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(tb, err)
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

// serve starts a server, and waits until ready succeeds.
func serve(tb testing.TB, cmd *exec.Cmd, ready func() error) {
	tb.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(tb, cmd.Start())
	tb.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		err := ready()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatalf("%s did not start: %v", filepath.Base(cmd.Path), err)
		}
	}
}
