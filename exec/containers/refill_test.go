package containers_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"

	"skep/exec/containers"
)

func TestTask_GetsTheFilesOfItsImageInAnUnchangedAnonymousVolume(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	w.next = t.TempDir()
	succeed(t, os.Mkdir(filepath.Join(w.next, "data"), 0o755), os.WriteFile(filepath.Join(w.next, "data/from"), []byte("the newer"), 0o644))
	tasks := 0
	// task runs a task to its end, and returns its volume at /data.
	task := func(image, source, inherited string) string {
		t.Helper()
		tasks++
		id := strconv.Itoa(tasks)
		r := request("exit", "0")
		r.Image = image
		r.Labels = map[string]string{"com.docker.swarm.task.id": id}
		r.HostConfig.Mounts = []mount.Mount{{Type: "volume", Source: source, Target: "/data"}, {Type: "tmpfs", Target: "/data/var/cache"}}
		extra := containers.Extra{Inherited: map[string]string{"/data": inherited}, StandIns: []string{"web_anon.data.1"}}
		made, err := e.CreateWith(t.Context(), "web."+id, r, extra)
		succeed(t, err, e.StartInTurn(t.Context(), made.ID))
		wait(t, e, made.ID)
		for _, m := range inspect(t, e, made.ID).Mounts {
			source = max(source, m.Name)
		}
		return source
	}
	for name, c := range map[string]struct {
		source string
		change func(volume, dir string)
		// want is the content of /data/from with the next image.
		want string
	}{
		"it is handed on":       {want: "the newer"},
		"it is a swarm volume":  {source: "web_anon.data.1", want: "the newer"},
		"it has a name":         {source: "files", want: "the image"},
		"1.2.0 has filled it":   {want: "the newer", change: func(_, dir string) { _ = unix.Removexattr(dir, "user.skep.seed") }},
		"it has a new file":     {want: "the image", change: func(_, dir string) { succeed(t, os.WriteFile(dir+"/var/flag", nil, 0o644)) }},
		"a file was removed":    {want: "the image", change: func(_, dir string) { succeed(t, os.Remove(dir+"/sub/deep")) }},
		"a file has a new mode": {want: "the image", change: func(_, dir string) { succeed(t, os.Chmod(dir+"/sub/deep", 0o600)) }},
		"only content differs": {want: "the image", change: func(_, dir string) {
			info, err := os.Stat(dir + "/sub/deep")
			succeed(t, err, os.WriteFile(dir+"/sub/deep", []byte("DEEP"), 0o644), os.Chtimes(dir+"/sub/deep", info.ModTime(), info.ModTime()))
		}},
		"a refill was interrupted": {want: "the newer", change: func(volume, _ string) {
			succeed(t, os.MkdirAll(w.vols.Staging(volume)+"/refill/from", 0o755))
		}},
		"another container uses it": {want: "the image", change: func(volume, _ string) {
			r := request("deaf")
			r.HostConfig = &container.HostConfig{NetworkMode: "none", Binds: []string{volume + ":/data:ro"}}
			start(t, e, create(t, e, r))
		}},
	} {
		volume := task("testbox", c.source, "")
		if c.change != nil {
			c.change(volume, w.vols.Path(volume))
		}
		for _, step := range []struct{ image, want string }{{"next", c.want}, {"testbox", "the image"}} {
			task(step.image, c.source, volume)
			if got, _ := os.ReadFile(w.vols.Path(volume) + "/from"); string(got) != step.want {
				t.Errorf("%s: with image %s it has %q, want %q", name, step.image, got, step.want)
			}
		}
	}
}

func TestRemoveKeeping_LeavesOnlyTheChosenAnonymousVolumes(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("exit", "0")
	r.HostConfig.Mounts = []mount.Mount{{Type: "volume", Target: "/rows"}, {Type: "volume", Target: "/cache"}}
	id := create(t, e, r)
	mounts := inspect(t, e, id).Mounts
	succeed(t, e.RemoveKeeping(t.Context(), id, func(target string) bool { return target == "/rows" }))
	for _, m := range mounts {
		if _, err := os.Stat(m.Source); (err == nil) != (m.Destination == "/rows") {
			t.Errorf("the volume at %s: %v", m.Destination, err)
		}
	}
}
