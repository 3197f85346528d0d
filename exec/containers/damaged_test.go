package containers_test

import (
	"bytes"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"

	"skep/exec/containers"
	"skep/exec/logline"
)

// Each file that the node reads at its start is damaged in each way, in turn, while
// the container runs: the engine opens, the others go on, and this one is there and
// can be stopped, or it is stopped and its files are kept.
func TestOpen_BearsDamagedFiles(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	other := create(t, e, request("deaf"))
	start(t, e, other)
	for _, file := range []string{"containers/ID/config", "containers/ID/state", "run/containers/ID/pid", "run/libcontainer/ID/state.json"} {
		for way, damage := range map[string]func([]byte) []byte{
			"emptied":   func([]byte) []byte { return nil },
			"truncated": func(b []byte) []byte { return b[:len(b)/2] },
			"flipped":   func(b []byte) []byte { c := bytes.Clone(b); c[len(c)/2] ^= 4; return c },
		} {
			t.Run(file+" "+way, func(t *testing.T) {
				id := create(t, e, request("term", "7"))
				start(t, e, id)
				eventually(t, "it waits", func() bool {
					out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
					return out != ""
				})
				stop()
				path := filepath.Join(w.dir, strings.Replace(file, "ID", id, 1))
				b, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, damage(b), 0o600); err != nil {
					t.Fatal(err)
				}
				e, stop = w.open(t)
				if i, err := e.Inspect(t.Context(), other, false); err != nil || !i.State.Running {
					t.Errorf("the other container: %v", err)
				}
				aside := filepath.Join(w.dir, "containers.damaged", id)
				if strings.HasSuffix(file, "config") {
					_, err = os.Stat(filepath.Join(aside, "upper"))
					if said := e.Warnings(); err != nil || len(said) != 1 || !strings.Contains(said[0], aside) {
						t.Errorf("kept aside: %v, %q", err, said)
					}
					if err := os.RemoveAll(filepath.Dir(aside)); err != nil {
						t.Error(err)
					}
				} else {
					grace := 20 * time.Second
					if err := e.Stop(t.Context(), id, "", &grace); err != nil {
						t.Errorf("stop: %v", err)
					}
					if i, err := e.Inspect(t.Context(), id, false); err != nil || i.State.Running || i.State.ExitCode != 7 {
						t.Errorf("after a stop: %+v, %v", i.State, err)
					}
					if err := e.Remove(t.Context(), id, true, true); err != nil {
						t.Errorf("remove: %v", err)
					}
				}
				eventually(t, "nothing of it runs", func() bool { return len(running(t, w.dir)) == 1 }) // the other's shim
				if left, err := filepath.Glob("/sys/fs/cgroup/*" + w.cgroup() + "/" + id); err != nil || len(left) > 0 {
					t.Errorf("left %v, %v", left, err)
				}
			})
		}
	}
	if err := e.Remove(t.Context(), other, true, true); err != nil {
		t.Error(err)
	}
	stop()
}

// A container that is to run always does so after the machine has lost its state.
func TestOpen_RestartsAContainerWhoseStateIsDamaged(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	r := request("exit", "0")
	r.HostConfig.RestartPolicy.Name = container.RestartPolicyAlways
	r.Cmd = []string{"deaf"}
	id := create(t, e, r)
	start(t, e, id)
	stop()
	if err := os.WriteFile(filepath.Join(w.dir, "containers", id, "state"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, shim := range running(t, w.dir) { // as the machine does at its end
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(shim)))
		if err == nil {
			err = unix.Kill(pid, unix.SIGKILL)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	e = w.engine(t)
	eventually(t, "it runs again", func() bool {
		i, err := e.Inspect(t.Context(), id, false)
		return err == nil && i.State.Running && !i.State.Restarting && i.State.Pid > 0
	})
}

// Files that are none of the engine's are left alone.
func TestOpen_LeavesStrangersAlone(t *testing.T) {
	w := newWorld(t)
	dir := filepath.Join(w.dir, "containers")
	if err := os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, strings.Repeat("a", 64)), nil, fs.FileMode(0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := containers.Open(t.Context(), w.config(slog.New(slog.DiscardHandler))); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "lost+found")); err != nil {
		t.Error(err)
	}
}
