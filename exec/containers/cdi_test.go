package containers_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"

	"skep/exec/taskerr"
)

func TestRun_DeviceRequests(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	file := filepath.Join(w.dir, "cdi", "acme.json")
	text := `{"cdiVersion":"0.5.0","kind":"acme.com/gpu","devices":[{"name":"0","containerEdits":{"deviceNodes":[{"path":"/dev/acme/0","hostPath":"/dev/null"}]}}]}`
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	r := request("ls", "/dev/acme")
	r.HostConfig.DeviceRequests = []container.DeviceRequest{{Driver: "acme", DeviceIDs: []string{"0"}, Capabilities: [][]string{{"gpu"}}}}
	if _, out, errs := run(t, e, r); !strings.Contains(out, "Dcrw-rw-rw- 0 0 0") {
		t.Errorf("container saw %q, %q", out, errs)
	}

	// As after a boot, before the vendor's tool has run: a restart policy has to try again.
	id := create(t, e, r)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context(), id); !errors.Is(err, taskerr.ErrTemporary) {
		t.Errorf("start without the file: %v", err)
	}
}

func TestRestartPolicy_WaitsForAFileOfTheHost(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	late := filepath.Join(w.dir, "late")
	file := filepath.Join(w.dir, "cdi", "acme.json")
	text := `{"cdiVersion":"0.5.0","kind":"acme.com/gpu","devices":[{"name":"0",` +
		`"containerEdits":{"deviceNodes":[{"path":"/dev/acme","hostPath":"` + late + `/null"}]}}]}`
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600), os.Symlink("/dev", late)); err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, resources := range []container.Resources{
		{DeviceRequests: []container.DeviceRequest{{Driver: "cdi", DeviceIDs: []string{"acme.com/gpu=0"}}}},
		{Devices: []container.DeviceMapping{{PathOnHost: late + "/null", PathInContainer: "/dev/radio", CgroupPermissions: "rw"}}},
	} {
		r := request("deaf")
		r.HostConfig.Resources = resources
		r.HostConfig.RestartPolicy.Name = container.RestartPolicyAlways
		id := create(t, e, r)
		start(t, e, id)
		ids = append(ids, id)
	}
	state := func(id string) *container.State {
		i, err := e.Inspect(t.Context(), id, false)
		if err != nil {
			t.Fatal(err)
		}
		return i.State
	}
	if err := os.Remove(late); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		if pid := state(id).Pid; pid <= 0 || unix.Kill(pid, unix.SIGKILL) != nil {
			t.Fatalf("process %d does not run", pid)
		}
		eventually(t, "the restart fails", func() bool { return strings.Contains(state(id).Error, "no such file") })
	}
	if err := os.Symlink("/dev", late); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		eventually(t, "it runs again", func() bool { return state(id).Status == container.StateRunning })
	}
}

func TestRestartPolicy_KeepsWaitingAcrossARestartOfTheNode(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	late := filepath.Join(w.dir, "late")
	succeed(t, os.Symlink("/dev", late))
	r := request("deaf")
	r.HostConfig.Devices = []container.DeviceMapping{{PathOnHost: late + "/null", PathInContainer: "/dev/radio", CgroupPermissions: "rw"}}
	r.HostConfig.RestartPolicy.Name = container.RestartPolicyUnlessStopped
	id := create(t, e, r)
	start(t, e, id)
	succeed(t, os.Remove(late))
	if pid := inspect(t, e, id).State.Pid; pid <= 0 || unix.Kill(pid, unix.SIGKILL) != nil {
		t.Fatalf("process %d does not run", pid)
	}
	eventually(t, "it waits", func() bool {
		s := inspect(t, e, id).State
		return s.Restarting && strings.Contains(s.Error, "no such file")
	})
	stop()
	succeed(t, os.Symlink("/dev", late))
	e = w.engine(t)
	eventually(t, "it runs again", func() bool { return inspect(t, e, id).State.Status == container.StateRunning })
}
