package containers_test

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/exec/logline"
	"skep/store/needs"
)

// service makes the cgroup that a service manager would put the node in: where it
// keeps track of processes.
func service(t *testing.T, w *world) (procs []string) {
	t.Helper()
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"} {
		if _, err := os.Stat(mount + "/cgroup.procs"); err != nil {
			continue
		}
		dir := mount + w.cgroup() + "-service"
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			eventually(t, "the service's cgroup is empty", func() bool { return errors.Is(unix.Rmdir(dir), nil) })
		})
		procs = append(procs, dir+"/cgroup.procs")
	}
	if len(procs) == 0 {
		needs.Missing(t, "no service manager could keep track of processes here")
	}
	return procs
}

// A service manager ends a service by killing all processes of its cgroup. The
// containers live on, and the next run of the service finds them.
func TestNode_ContainersOutliveTheService(t *testing.T) {
	w := newWorld(t)
	procs := service(t, w)
	t.Setenv("SKEP_TEST_SERVICE", strings.Join(procs, ","))
	n := startNode(t, w)
	r := request("term", "7")
	r.Labels = map[string]string{"then": "exec"}
	id := n.run(t, r)
	members := map[string]bool{}
	for _, file := range procs {
		eventually(t, "the node is in its service, and no shim is", func() bool { // one may be on its way out
			b, _ := os.ReadFile(file)
			all := strings.Fields(string(b))
			for _, pid := range all {
				if comm, _ := os.ReadFile("/proc/" + pid + "/comm"); strings.HasPrefix(string(comm), "skep-shim") {
					return false
				}
				members[pid] = true
			}
			return slices.Contains(all, strconv.Itoa(n.cmd.Process.Pid))
		})
	}
	for pid := range members {
		p, err := strconv.Atoi(pid)
		if err == nil {
			err = unix.Kill(p, unix.SIGKILL)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			t.Error(err)
		}
	}
	_ = n.cmd.Wait() // it was killed

	e := w.engine(t)
	if i, err := e.Inspect(t.Context(), id, false); err != nil || !i.State.Running {
		t.Fatalf("after the service's end: %+v, %v", i.State, err)
	}
	eventually(t, "it waits", func() bool {
		out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return out == "waiting\n"
	})
	if err := e.Stop(t.Context(), id, "", nil); err != nil {
		t.Errorf("stop: %v", err)
	}
	if i, err := e.Inspect(t.Context(), id, false); err != nil || i.State.ExitCode != 7 {
		t.Errorf("after a stop: %+v, %v", i.State, err)
	}
}
