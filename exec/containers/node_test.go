package containers_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/logline"
	"skep/exec/shim"
	"skep/exec/stdio"
)

// node is a process of its own that runs an engine, to be killed. It reads
// containers to run, and says their IDs.
func node(dir string) error {
	for file := range strings.SplitSeq(os.Getenv("SKEP_TEST_SERVICE"), ",") {
		if file != "" {
			if err := os.WriteFile(file, []byte("0"), 0); err != nil { // 0 is who writes
				return err
			}
		}
	}
	w, err := openWorld(dir)
	if err != nil {
		return err
	}
	e, err := containers.Open(context.Background(), w.config(slog.New(slog.NewTextHandler(os.Stderr, nil))))
	if err != nil {
		return err
	}
	go func() { _ = e.Run(context.Background()) }() // until the kill
	fmt.Fprintln(os.Stdout, "ready")
	for in := json.NewDecoder(os.Stdin); ; {
		var r container.CreateRequest
		if err := in.Decode(&r); err != nil {
			select {} // no more work
		}
		c, err := e.Create(context.Background(), "", r)
		if err == nil {
			err = e.Start(context.Background(), c.ID)
		}
		if err != nil {
			fmt.Fprintln(os.Stdout, err)
			continue
		}
		fmt.Fprintln(os.Stdout, c.ID)
		switch r.Labels["then"] {
		case "remove":
			err = errors.Join(e.Stop(context.Background(), c.ID, "KILL", nil), e.Remove(context.Background(), c.ID, false, true))
			fmt.Fprintln(os.Stdout, "removed")
		case "exec":
			var x string
			if x, err = e.CreateExec(context.Background(), c.ID, container.ExecCreateRequest{Cmd: []string{"/testbox", "ms", "50"}}); err == nil {
				err = e.StartExec(context.Background(), x, false, 0, 0, stdio.Streams{Stdout: io.Discard})
			}
		case "restart":
			err = e.Restart(context.Background(), c.ID, "KILL", nil)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}

type process struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

func startNode(t *testing.T, w *world) *process {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{cmd: exec.Command(exe)}
	p.cmd.Env = append(os.Environ(), "SKEP_TEST_NODE="+w.dir)
	p.cmd.Stderr = t.Output()
	in, err := p.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.in, p.out = in, bufio.NewScanner(out)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if !p.out.Scan() || p.out.Text() != "ready" {
		t.Fatalf("node said %q", p.out.Text())
	}
	return p
}

func (p *process) run(t *testing.T, r container.CreateRequest) string {
	t.Helper()
	if err := json.NewEncoder(p.in).Encode(r); err != nil {
		t.Fatal(err)
	}
	if !p.out.Scan() || len(p.out.Text()) != 64 {
		t.Fatalf("node said %q", p.out.Text())
	}
	return p.out.Text()
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Kill(); err != nil {
		t.Error(err)
	}
	_ = p.cmd.Wait() // it was killed
}

func TestNode_IsKilledAndContainersGoOn(t *testing.T) {
	w := newWorld(t)
	n := startNode(t, w)
	tty := request("echo")
	tty.Tty, tty.OpenStdin = true, true
	ids := map[string]string{
		"ticks": n.run(t, request("tick", "100", "20", "exit", "3")),
		"ends":  n.run(t, request("await", "/tmp/go", "out", "bye", "exit", "9")),
		"term":  n.run(t, request("term", "7")),
		"tty":   n.run(t, tty),
		"dies":  n.run(t, request("deaf")),
	}
	n.kill(t)
	pidOf := func(name string) int {
		pid, err := shim.ReadPID(filepath.Join(w.dir, "run", "containers", ids[name]))
		succeed(t, err)
		return pid
	}
	// Two containers exit while no node runs.
	succeed(t, os.WriteFile(fmt.Sprintf("/proc/%d/root/tmp/go", pidOf("ends")), nil, 0o644), syscall.Kill(pidOf("dies"), syscall.SIGKILL))
	for _, name := range []string{"ends", "dies"} {
		eventually(t, "exit noted", func() bool {
			_, err := os.Stat(filepath.Join(w.dir, "run", "containers", ids[name], "exit"))
			return err == nil
		})
	}

	e := w.engine(t)
	for name, want := range map[string]int{"ends": 9, "dies": 137} {
		if code := wait(t, e, ids[name]); code != want {
			t.Errorf("%s: exit code %d, want %d", name, code, want)
		}
	}
	for _, name := range []string{"term", "tty"} {
		if i, err := e.Inspect(t.Context(), ids[name], false); err != nil || !i.State.Running || i.State.Pid < 2 {
			t.Errorf("%s does not run: %+v, %v", name, i.State, err)
		}
	}
	// Everything works on what was adopted.
	var out screen
	code, err := execute(t, e, ids["term"], container.ExecCreateRequest{Cmd: []string{"/testbox", "out", "hi", "exit", "4"}}, stdio.Streams{Stdout: &out})
	if code != 4 || out.String() != "hi\n" || err != nil {
		t.Errorf("exec after restart: %d, %q, %v", code, out.String(), err)
	}
	var term screen
	in, typed := io.Pipe()
	done := attach(e, ids["tty"], stdio.Streams{Stdin: in, Stdout: &term})
	enter(t, typed, "still there\r")
	term.shows(t, "got still there\r\n")
	enter(t, typed, "\x04")
	if err := result(t, done); err != nil {
		t.Error(err)
	}
	if err := e.Stop(t.Context(), ids["term"], "", nil); err != nil || wait(t, e, ids["term"]) != 7 {
		t.Errorf("stop after restart: %v", err)
	}
	if code := wait(t, e, ids["ticks"]); code != 3 {
		t.Errorf("ticks: exit code %d, want 3", code)
	}
	log, _ := output(t, e, ids["ticks"], logline.Query{Stdout: true, Tail: -1})
	var want strings.Builder
	for i := range 100 {
		fmt.Fprintln(&want, "tick", i)
	}
	if log != want.String() {
		t.Errorf("log has %d lines, want 100", strings.Count(log, "\n"))
	}
}

// Nodes in a row, each killed at another moment of a container's life: it is whole
// afterwards, or gone.
func TestNode_IsKilledAtAnyMoment(t *testing.T) {
	w := newWorld(t)
	n := startNode(t, w)
	began := time.Now()
	n.run(t, life("remove"))
	if !n.out.Scan() || n.out.Text() != "removed" {
		t.Fatalf("node said %q", n.out.Text())
	}
	whole := time.Since(began) // from the request to create it to the end of its removal
	n.kill(t)
	t.Logf("a life takes %v", whole)
	const moments = 24
	for i := range moments {
		n := startNode(t, w)
		r := life([]string{"remove", "remove", "exec", "restart"}[i%4])
		r.HostConfig.AutoRemove = i%8 == 1
		if err := json.NewEncoder(n.in).Encode(r); err != nil {
			t.Fatal(err)
		}
		time.Sleep(whole * time.Duration(i) / moments)
		n.kill(t)
	}
	e, stop := w.open(t)
	l, err := e.List(t.Context(), true, false)
	if err != nil || len(l) == 0 || len(e.Warnings()) > 0 {
		t.Errorf("knows of %d containers, warns of %q, %v", len(l), e.Warnings(), err)
	}
	for _, c := range l {
		if err := e.Start(t.Context(), c.ID); err != nil && !errdefs.IsNotModified(err) { // it runs
			t.Errorf("%s is not whole: %v", c.ID, err)
		}
		if err := e.Remove(t.Context(), c.ID, true, true); err != nil {
			t.Error(err)
		}
	}
	stop()
	for _, dir := range []string{"containers", "run/containers", "run/libcontainer", "netns"} {
		if left, err := os.ReadDir(filepath.Join(w.dir, dir)); err != nil || len(left) > 0 {
			t.Errorf("left in %s: %v, %v", dir, left, err)
		}
	}
	eventually(t, "no process is left", func() bool { return len(running(t, filepath.Join(w.dir, "bin"))) == 0 })
}

// life is a container that a node makes and starts, and then does more with.
func life(then string) container.CreateRequest {
	r := request("term", "0")
	r.Labels = map[string]string{"then": then}
	return r
}

// running lists the processes that run from a directory.
func running(t *testing.T, dir string) (list []string) {
	t.Helper()
	procs, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range procs {
		if exe, err := os.Readlink(p); err == nil && strings.HasPrefix(exe, dir) {
			list = append(list, p)
		}
	}
	return list
}

func TestShim_IsSmall(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id := create(t, e, request("deaf"))
	start(t, e, id)
	eventually(t, "only the shim is left", func() bool { return len(running(t, filepath.Join(w.dir, "bin"))) == 1 })
	dir := filepath.Dir(running(t, filepath.Join(w.dir, "bin"))[0])
	b, err := os.ReadFile(dir + "/smaps_rollup")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		// Pages of the program are not counted: on a tmpfs they are always dirty.
		if f := strings.Fields(line); f[0] == "Anonymous:" {
			kb, err := strconv.Atoi(f[1])
			if err != nil || kb > 400 {
				t.Errorf("shim holds %s kB of its own, %v", f[1], err)
			}
			t.Logf("shim: %s kB anonymous", f[1])
		}
	}
	if tasks, err := os.ReadDir(dir + "/task"); err != nil || len(tasks) != 1 {
		t.Errorf("shim has %d threads, %v", len(tasks), err)
	}
}

// If a shim is killed, its container is ended, too: its exit status would be lost.
func TestShim_IsKilled(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id := create(t, e, request("deaf"))
	start(t, e, id)
	eventually(t, "only the shim is left", func() bool { return len(running(t, filepath.Join(w.dir, "bin"))) == 1 })
	pid, err := strconv.Atoi(strings.Split(running(t, filepath.Join(w.dir, "bin"))[0], "/")[2])
	if err != nil {
		t.Fatal(err)
	}
	if p, err := os.FindProcess(pid); err != nil || p.Kill() != nil {
		t.Fatal("killed nothing")
	}
	if code := wait(t, e, id); code != 255 {
		t.Errorf("exit code %d, want 255", code)
	}
	i, err := e.Inspect(t.Context(), id, false)
	if err != nil || !strings.Contains(i.State.Error, "shim is gone") {
		t.Errorf("state %+v, %v", i.State, err)
	}
}
