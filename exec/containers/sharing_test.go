package containers_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/exec/containers"
	"skep/exec/logline"
)

// startDeaf starts a container whose script ends with "deaf", and waits until it is there.
func startDeaf(t *testing.T, e *containers.Engine, r container.CreateRequest) string {
	t.Helper()
	id := create(t, e, r)
	start(t, e, id)
	eventually(t, "output", func() bool {
		out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return strings.HasSuffix(out, "deaf\n")
	})
	return id
}

// cannotRun wants the creation or the start to fail with the text.
func cannotRun(t *testing.T, e *containers.Engine, r container.CreateRequest, text string) {
	t.Helper()
	c, err := e.Create(t.Context(), "", r)
	if err == nil {
		err = e.Start(t.Context(), c.ID)
	}
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error that says %q", err, text)
	}
}

func TestJoin_NamespacesOfAnotherContainer(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("write", "/dev/shm/f", "shared", "deaf")
	r.HostConfig.IpcMode, r.HostConfig.Sysctls = "shareable", map[string]string{"kernel.msgmax": "4321"}
	owner := startDeaf(t, e, r)
	r = request("read", "/dev/shm/f", "read", "/proc/sys/kernel/msgmax", "read", "/proc/1/cmdline")
	r.HostConfig.IpcMode, r.HostConfig.PidMode = container.IpcMode("container:"+owner), container.PidMode("container:"+owner)
	r.HostConfig.Init = new(true)
	if _, out, errs := run(t, e, r); !strings.HasPrefix(out, "shared4321\n/testbox\x00write") {
		t.Errorf("saw %q, %q", out, errs)
	}
	r.Cmd = []string{"deaf"}
	second := startDeaf(t, e, r)
	if err := e.Kill(t.Context(), owner, ""); err != nil {
		t.Fatal(err)
	}
	if code := wait(t, e, second); code != 137 {
		t.Errorf("ended with %d when its PID namespace did", code)
	}
	cannotRun(t, e, r, "failed to join PID namespace: container "+owner+" is not running")
	r.HostConfig.PidMode = ""
	cannotRun(t, e, r, "failed to join IPC namespace: container "+owner+" is not running")
	r.HostConfig.IpcMode = container.IpcMode("container:" + startDeaf(t, e, request("deaf")))
	cannotRun(t, e, r, "--ipc=shareable")
}

func TestVolumesFrom(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("exit", "0")
	r.HostConfig.Binds = []string{"/data", "theirs:/both"}
	holder := create(t, e, r)
	r = request("read", "/data/from", "write", "/data/new", "!", "write", "/both/f", "theirs")
	r.HostConfig.VolumesFrom = []string{holder}
	if _, out, _ := run(t, e, r); out != "the image" {
		t.Errorf("saw %q", out)
	}
	r = request("read", "/data/new", "ls", "/both", "write", "/data/new", "x")
	r.HostConfig.VolumesFrom, r.HostConfig.Binds = []string{holder + ":ro"}, []string{"mine:/both"}
	id := create(t, e, r)
	if err := e.Remove(t.Context(), holder, false, true); err != nil { // its volumes are in use and stay
		t.Fatal(err)
	}
	start(t, e, id)
	wait(t, e, id)
	if out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1}); out != "!error: open /data/new: read-only file system\n" {
		t.Errorf("saw %q", out)
	}
	cannotRun(t, e, r, "No such container")
}

func TestSubpath_StaysInTheVolume(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	v, err := w.vols.Create(t.Context(), volume.CreateRequest{Name: "parts"})
	if err != nil {
		t.Fatal(err)
	}
	in := func(name string) string { return filepath.Join(v.Mountpoint, name) }
	if err := errors.Join(os.Mkdir(in("dir"), 0o755), os.Mkdir(in("empty"), 0o755), os.WriteFile(in("dir/from"), []byte("the volume"), 0o644),
		os.Symlink("dir", in("link")), os.Symlink("..", in("up")), os.Symlink(w.root, in("absolute"))); err != nil {
		t.Fatal(err)
	}
	with := func(subpath, target string) container.CreateRequest {
		r := request("read", "/data/from")
		r.HostConfig.Mounts = []mount.Mount{{Type: "volume", Source: "parts", Target: target, VolumeOptions: &mount.VolumeOptions{Subpath: subpath}}}
		return r
	}
	for _, tt := range [][3]string{{"link", "/data", "the volume"}, {"dir/from", "/data/from", "the volume"}, {"empty", "/data", "the image"}} {
		if _, out, _ := run(t, e, with(tt[0], tt[1])); out != tt[2] {
			t.Errorf("%s: saw %q, want %q", tt[0], out, tt[2])
		}
	}
	for subpath, text := range map[string]string{"../x": "within the volume", "up": "escapes", "absolute": "escapes", "none": "cannot access path none"} {
		cannotRun(t, e, with(subpath, "/data"), text)
	}
}

func TestDeviceCgroupRules(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	// No driver has this number: it is reserved for examples.
	node := filepath.Join(w.dir, "device")
	if err := unix.Mknod(node, unix.S_IFCHR|0o600, 42<<8); err != nil {
		t.Fatal(err)
	}
	for rule, want := range map[string]string{"c 42:* r": "no such device", "a 42:1 r": "not permitted"} {
		r := request("read", "/dev/x")
		r.HostConfig.Devices = []container.DeviceMapping{{PathOnHost: node, PathInContainer: "/dev/x", CgroupPermissions: "m"}}
		r.HostConfig.DeviceCgroupRules = []string{rule}
		if _, out, _ := run(t, e, r); !strings.Contains(out, want) {
			t.Errorf("%s: saw %q, want %q", rule, out, want)
		}
	}
}

func TestCgroupParent_IsFoundWithoutTheRecord(t *testing.T) {
	parent, w := newWorld(t).cgroup(), newWorld(t)
	e := w.engine(t)
	r := request("term", "7")
	r.HostConfig.CgroupParent = parent
	id := create(t, e, r)
	start(t, e, id)
	if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", inspect(t, e, id).State.Pid)); !strings.Contains(string(b), parent+"/"+id) {
		t.Errorf("it is in %s, %v", b, err)
	}
	eventually(t, "output", func() bool {
		out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return out != ""
	})
	if err := containers.HaltSealed(t.Context(), w.config(slog.New(slog.DiscardHandler))); err != nil {
		t.Fatal(err)
	}
	if code := wait(t, e, id); code != 7 {
		t.Errorf("ended with %d", code)
	}
}
