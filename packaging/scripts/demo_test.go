package scripts_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// demo is a run of the script with real nodes.
type demo struct {
	t       *testing.T
	cmd     *exec.Cmd
	output  io.Closer
	lines   *bufio.Scanner
	printed string
	dir     string // its directory in /tmp, whose name its cgroups have too
}

// startDemo returns at the start of the first step.
func startDemo(t *testing.T, env ...string) *demo {
	t.Helper()
	needs.Long(t)
	needs.Root(t)
	needs.Program(t, "curl")
	cmd := exec.CommandContext(t.Context(), "./demo")
	cmd.Env = append(append(cmd.Environ(), "SKEP_BINARY="+nodetest.Binary(t), "DEMO_ONCE="), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	output, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	d := &demo{t: t, cmd: cmd, output: output, lines: bufio.NewScanner(output)}
	d.readUntil("== 1")
	workDir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", cmd.Process.Pid))
	must(t, err)
	d.dir = filepath.Dir(workDir)
	return d
}

// readUntil returns the next match of a pattern in the output.
func (d *demo) readUntil(pattern string) string {
	d.t.Helper()
	for d.lines.Scan() {
		d.printed += d.lines.Text() + "\n"
		if match := regexp.MustCompile(pattern).FindString(d.lines.Text()); match != "" {
			return match
		}
	}
	d.t.Fatalf("the demo exited without printing %s:\n%s", pattern, d.printed)
	return ""
}

// signal signals the whole process group, as a terminal does.
func (d *demo) signal(s syscall.Signal) { _ = syscall.Kill(-d.cmd.Process.Pid, s) }

// leftovers lists the demo's directory and cgroups. The kernel removes no cgroup that has a process.
func (d *demo) leftovers() string {
	found, _ := exec.Command("find", d.dir, "/sys/fs/cgroup", "-name", filepath.Base(d.dir)+"*", "-prune").Output() // d.dir may be gone
	return string(found)
}

// expectCleanExit waits for the demo, and checks its exit code and that it left nothing behind.
func (d *demo) expectCleanExit(code int) {
	d.t.Helper()
	for d.lines.Scan() {
		d.printed += d.lines.Text() + "\n"
	}
	if err := d.cmd.Wait(); d.cmd.ProcessState.ExitCode() != code {
		d.t.Errorf("want exit code %d, got %v:\n%s", code, err, d.printed)
	}
	if left := d.leftovers(); left != "" {
		d.t.Errorf("left behind:\n%s", left)
	}
}

func TestDemo_RunsOnceOnTwoScreens(t *testing.T) {
	t.Parallel()
	d := startDemo(t, "DEMO_ONCE=1")
	d.expectCleanExit(0)
	if strings.Count(d.printed, "\n") > 80 || regexp.MustCompile(`(?i)warn|error|level=`).MatchString(d.printed) {
		t.Errorf("want at most 80 lines, without logs or warnings:\n%s", d.printed)
	}
}

func TestDemo_ServesUntilInterrupted(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	config := t.TempDir()
	// None of these settings of the user may affect the demo, or the commands that it suggests.
	env := []string{
		"http_proxy=http://" + taken.Addr().String(), "https_proxy=http://" + taken.Addr().String(),
		"DOCKER_HOST=unix://" + config + "/missing.sock", "DOCKER_CONTEXT=missing", "DOCKER_CONFIG=" + config,
	}
	d := startDemo(t, append(env, fmt.Sprint("DEMO_PORT=", taken.Addr().(*net.TCPAddr).Port))...)
	expectPage(t, d.readUntil(`http://127.0.0.1:\d+/`), "hostname: replica")
	if files, _ := os.ReadDir(config); len(files) > 0 {
		t.Errorf("the user's Docker configuration now has %v", files)
	}
	suggested := func(pattern string) *exec.Cmd {
		words := strings.Fields(d.readUntil(pattern))
		cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
		cmd.Env = env
		return cmd
	}

	dashboard := suggested(".* dashboard$")
	output, err := dashboard.StdoutPipe()
	must(t, err)
	must(t, dashboard.Start())
	t.Cleanup(func() { _ = dashboard.Wait() })
	line, err := bufio.NewReader(output).ReadString('\n')
	must(t, err)
	expectPage(t, regexp.MustCompile(`http://\S+`).FindString(line), "<html")
	if out, err := suggested(".* service scale .*").CombinedOutput(); err != nil {
		t.Errorf("scale: %v\n%s", err, out)
	}
	d.signal(syscall.SIGINT)
	d.expectCleanExit(0)
}

func TestDemo_CleansUpThroughASecondSignal(t *testing.T) {
	d := startDemo(t)
	d.readUntil("hostname: replica")
	if found := d.leftovers(); !strings.Contains(found, "/sys/fs/cgroup") {
		t.Fatalf("the test does not see the cgroups of running nodes, only %q", found)
	}
	d.signal(syscall.SIGINT)
	for d.leftovers() != "" && isRunning(d.cmd.Process.Pid) {
		d.signal(syscall.SIGINT)
		d.signal(syscall.SIGTERM)
	}
	d.expectCleanExit(1)
}

// isRunning is false for a zombie.
func isRunning(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil
}

func TestDemo_CleansUpWithoutItsTerminal(t *testing.T) {
	for name, disconnect := range map[string]func(*demo){
		"hangup":      func(d *demo) { d.signal(syscall.SIGHUP) },
		"closed pipe": func(d *demo) { _ = d.output.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			d := startDemo(t)
			d.readUntil("mgr2#")
			disconnect(d)
			d.expectCleanExit(1)
		})
	}
}

func TestDemo_FailsIfAStepHasNoEffect(t *testing.T) {
	dir := t.TempDir()
	pretendsToRotate := "#!/bin/sh\ncase $* in *rotate/worker-token*) echo SWMTKN-new; exit ;; esac\nexec " + needs.Program(t, "curl") + ` "$@"`
	must(t, os.WriteFile(dir+"/curl", []byte(pretendsToRotate), 0o755))
	d := startDemo(t, "DEMO_ONCE=1", "PATH="+dir+":"+os.Getenv("PATH"))
	d.readUntil("the join token was not replaced")
	d.readUntil("The log of mgr2")
	d.expectCleanExit(1)
}

func TestDemo_RefusesABadPort(t *testing.T) {
	for _, port := range []string{"http", "-1", "65536"} {
		out, err := exec.CommandContext(t.Context(), "env", "DEMO_PORT="+port, "./demo").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "want a port from 1 to 65535") {
			t.Errorf("DEMO_PORT=%s: %v: %s", port, err, out)
		}
	}
}

func expectPage(t *testing.T, url, want string) {
	t.Helper()
	response, err := http.Get(url)
	must(t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), want) {
		t.Errorf("%s: want %q in %s", url, want, body)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
