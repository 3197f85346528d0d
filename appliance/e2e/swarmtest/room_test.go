package swarmtest

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/exec/room"
)

// writeFiles takes pairs of a name and its content.
func writeFiles(t *testing.T, dir string, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if err := os.WriteFile(filepath.Join(dir, pairs[i]), []byte(pairs[i+1]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func noise(bytes int) string {
	b := make([]byte, bytes)
	_, _ = rand.Read(b)
	return string(b)
}

// Beside its reserve, the disk has room for about four builds.
func TestRoom_OldReleasesGiveWayAndBuildsLeaveTheReserve(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.SmallDisks = true
	s.Form(t, "m1")
	n, project := s.Node(t, "m1"), t.TempDir()
	skep := n.CLI(t, nodeBinary(t))
	skep.LoadBusybox()
	skep.Run("tag", "busybox", "127.0.0.1:1/base")
	skep.Run("run", "-d", "--name", "db", "-v", "db:/d", "busybox", "sh", "-c", "while usleep 20000; do printf %04096d 1 >>/d/wal || exit 1; done")
	writeFiles(t, project, "Dockerfile", "FROM 127.0.0.1:1/base\nCOPY bundle version /\nCMD [\"sleep\", \"1d\"]\n")
	for range 6 { // no release names these, and they are all fresh
		writeFiles(t, project, "bundle", noise(13<<20), "version", "0")
		skep.Run("build", "-t", "127.0.0.1:1/tool", project)
		skep.Run("run", "--rm", "127.0.0.1:1/tool", "true")
	}
	skep.Run("rmi", "127.0.0.1:1/tool")
	const compose = `services: {web: {build: ., image: "127.0.0.1:1/web:%d", stop_signal: SIGKILL, deploy: {update_config: {monitor: 1ms}}}}`
	const deploys = 7
	for i := 1; i <= deploys; i++ {
		// Every other release keeps its tag.
		writeFiles(t, project, "bundle", noise(13<<20), "version", fmt.Sprint(i), "compose.yaml", fmt.Sprintf(compose, i/2))
		skep.Run("stack", "deploy", "--build", "-c", filepath.Join(project, "compose.yaml"), "app")
	}
	if out := skep.Run("stack", "history", "app"); !strings.Contains(out, "Cannot roll back to release 1, 2") {
		t.Errorf("the history is:\n%s", out)
	}

	writeFiles(t, project, "Dockerfile", "FROM 127.0.0.1:1/base\nRUN false")
	_, err := skep.Try("stack", "deploy", "--build", "-c", filepath.Join(project, "compose.yaml"), "app")
	if left := skep.Run("ps", "-aq", "--filter", "label=skep.build"); err == nil || left != "" {
		t.Errorf("a deploy whose build fails: %v; it has left %q", err, left)
	}
	for _, step := range []string{"RUN cat /dev/urandom >/big", "COPY . /"} {
		writeFiles(t, project, "Dockerfile", "FROM 127.0.0.1:1/base\n"+step)
		out, err := skep.Try("build", project)
		if err == nil || !strings.Contains(out, "reserved for the tasks") || !strings.Contains(out, "of images and build cache") {
			t.Errorf("%s: %v: %s", step, err, out)
		}
		if strings.HasPrefix(step, "RUN") && !strings.Contains(out, "of temporary files") {
			t.Errorf("the step's own file is not counted separately: %s", out)
		}
		if err = os.Truncate(filepath.Join(project, "bundle"), 250<<20); err != nil {
			t.Fatal(err)
		}
	}
	// Its log may have 300 MB, and gets 78.
	skep.Run("run", "-d", "--name", "chatty", "--log-opt", "max-size=3m", "--log-opt", "max-file=100", "busybox",
		"sh", "-c", "yes $(seq -s, 900) | head -n 22000; echo done")
	skep.Run("wait", "chatty")
	eventually(t, "the older files of the log give way", func() bool {
		space, _ := room.Measure(n.Path("data"))
		return space.Free > space.Reserve()
	})
	eventually(t, "an event tells of that", func() bool {
		return strings.Contains(skep.Run("events", "--since", "1h", "--until", "0s", "--filter", "event=trim_log"), "name=chatty")
	})
	if out := skep.Run("system", "df"); !strings.Contains(out, "MB from chatty") {
		t.Errorf("the largest log is not named:\n%s", out)
	}
	if last := skep.Run("logs", "--tail", "1", "chatty"); last != "done\n" {
		t.Errorf("the log ends with %.40q", last)
	}
	if state := skep.Run("inspect", "-f", "{{.State.Status}}", "db"); state != "running\n" {
		t.Errorf("the database is %s", state)
	}
	skep.Run("stack", "rollback", "app")
	if got := skep.Run("exec", "app_web", "cat", "/version"); got != fmt.Sprint(deploys-1) {
		t.Errorf("the rollback has returned to version %s", got)
	}
	n.AwaitWell(t)

	var disks []api.DiskUsage
	space, err := room.Measure(n.Path("data"))
	if err = errors.Join(err, json.Unmarshal([]byte(answer(t, n, "skep/disk")), &disks)); err != nil {
		t.Fatal(err)
	}
	unexplained := space.Used
	for _, p := range disks[0].Parts {
		if !strings.Contains(p.What, "outside") { // the disk has only the data directory
			unexplained -= p.Size
		}
	}
	if out := skep.Run("system", "df"); max(unexplained, -unexplained) > 2<<20 || !strings.Contains(out, "state of the swarm") {
		t.Errorf("%d bytes are unexplained by:\n%s", unexplained, out)
	}

	isLow := func() bool { return strings.Contains(skep.Run("node", "inspect", "self"), "skep.low-disk") }
	eventually(t, "the node has room for images", func() bool { return !isLow() })
	writeFiles(t, n.Path("data"), "ballast", noise(int(space.Free-space.Reserve()*3/4)))
	eventually(t, "the node reports its low disk", isLow)
}

// The build fits beside the reserve, but not beside its own cache too.
func TestRoom_CacheMountsAndFailedStepsGiveWayToABuild(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.SmallDisks = true
	s.Form(t, "m1")
	n, project := s.Node(t, "m1"), t.TempDir()
	skep := n.CLI(t, nodeBinary(t))
	skep.LoadBusybox()
	skep.Run("tag", "busybox", "127.0.0.1:1/base")
	skep.Run("run", "--name", "chatty", "--log-opt", "max-size=1m", "--log-opt", "max-file=100", "busybox",
		"sh", "-c", "echo first; yes $(seq -s, 900) | head -n 3000")
	space, err := room.Measure(n.Path("data"))
	if err != nil {
		t.Fatal(err)
	}
	fill := func(file string) string {
		writeFiles(t, project, "Dockerfile", fmt.Sprintf("FROM 127.0.0.1:1/base\nRUN --mount=type=cache,target=/cache "+
			"for i in $(seq %d); do head -c 1048576 /dev/zero; usleep 20000; done >%s; rm -f /scratch", (space.Free-space.Margin())>>20-8, file))
		return skep.Run("build", project)
	}
	fill("/cache/objects")
	if out := fill("/scratch"); !strings.Contains(out, "empty cache mounts") {
		t.Errorf("the build has printed:\n%s", out)
	}

	writeFiles(t, project, "Dockerfile", "FROM 127.0.0.1:1/base\nRUN head -c 70000000 /dev/zero >/left; false")
	_, _ = skep.Try("build", project)
	image := strings.TrimSpace(skep.Run("ps", "-a", "--no-trunc", "--filter", "label=skep.build", "--format", "{{.Image}}"))
	_, _ = skep.Try("run", "--name", "mine", image, "sh", "-c", "sleep 1; false")
	fill("/scratch; true")
	if left := skep.Run("ps", "-a", "--filter", "label=skep.build", "--format", "{{.Names}}"); left != "mine\n" {
		t.Errorf("of a failed step and the user's container from its image, %q are left", left)
	}
	if out := skep.Run("status", "--check"); !strings.Contains(out, "in the last 24 hours to free disk space") {
		t.Errorf("status has no note about the build cache:\n%s", out)
	}
	if out := skep.Run("timeline", "--kind", "deletion"); !strings.Contains(out, "deleted build cache") {
		t.Errorf("the timeline has no event for the build cache:\n%s", out)
	}
	if log := skep.Run("logs", "chatty"); !strings.HasPrefix(log, "first") {
		t.Error("a log has gone before the build cache")
	}
}
