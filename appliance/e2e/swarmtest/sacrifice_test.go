package swarmtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/exec/room"
)

const baseImage = "127.0.0.1:1/base"

// oneServer forms a swarm of one node, which has baseImage.
func oneServer(t *testing.T, configure func(*nodetest.Swarm)) (*nodetest.Node, *nodetest.CLI) {
	t.Helper()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	configure(s)
	s.Form(t, "m1")
	n := s.Node(t, "m1")
	skep := n.CLI(t, nodeBinary(t))
	skep.LoadBusybox()
	skep.Run("tag", "busybox", baseImage)
	return n, skep
}

func TestRule_WhatCanBeMadeAgainIsSacrificedFirstForMemory(t *testing.T) {
	t.Parallel()
	buildBesideDatabase(t, 0)
}

func TestBuild_IsKilledBeforeAServiceWithARaisedOOMScore(t *testing.T) {
	t.Parallel()
	buildBesideDatabase(t, 900)
}

// The build's workers together need more memory than is left, and each is smaller than the database.
func buildBesideDatabase(t *testing.T, score int) {
	t.Helper()
	n, skep := oneServer(t, func(s *nodetest.Swarm) {
		s.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{MemoryBytes: 640 << 20} }
	})
	project := t.TempDir()
	writeFiles(t, project, "Dockerfile", "FROM "+baseImage, "compose.yaml", fmt.Sprintf(`services:
  web: {build: ., image: "127.0.0.1:1/web", command: sleep 1d, stop_signal: SIGKILL, deploy: {update_config: {monitor: 1ms}}}
  db:
    image: %s
    command: [sh, -c, "dd if=/dev/zero bs=250M count=1 | (head -c 1; echo loaded; sleep 1d)"]
    oom_score_adj: %d
    deploy: {update_config: {monitor: 1ms}}
`, baseImage, score))
	deploy := []string{"stack", "deploy", "--build", "-c", filepath.Join(project, "compose.yaml"), "app"}
	skep.Run(deploy...)
	db := strings.TrimSpace(skep.Run("ps", "-q", "--filter", "name=app_db"))
	eventually(t, "the database has its memory", func() bool { return strings.Contains(skep.Run("logs", db), "loaded") })

	// Without Skep's help, this step would never end.
	writeFiles(t, project, "Dockerfile", "FROM "+baseImage+"\nRUN for i in 1 2 3 4; do dd if=/dev/zero bs=120M count=1 | sleep 1d & done; wait")
	if out, err := skep.Try(deploy...); err == nil || !strings.Contains(out, "The node ran out of memory") {
		t.Errorf("the deploy: %v: %s", err, out)
	}
	for _, step := range []string{
		"RUN dd if=/dev/zero of=/dev/null bs=600M count=1; true",
		"RUN --mount=type=tmpfs,target=/t,size=2g head -c 700000000 /dev/zero >/t/large; true",
	} {
		writeFiles(t, project, "Dockerfile", "FROM "+baseImage+"\n"+step)
		if out, err := n.CLI(t, dockerCLI(t)).Try("build", project); err == nil || !strings.Contains(out, "The node ran out of memory") {
			t.Errorf("%s: %v: %s", step, err, out)
		}
	}
	// A build that fits still succeeds.
	writeFiles(t, project, "Dockerfile", "FROM "+baseImage+"\nRUN dd if=/dev/zero of=/dev/null bs=100M count=1")
	skep.Run("build", project)
	if out := skep.Run("top", db); strings.Count(out, "root ") != 3 { // the shell, dd and sleep
		t.Errorf("the database has lost its process:\n%s", out)
	}
	n.AwaitWell(t)
}

// The disk has room for two of the worker's tasks above its margin.
func TestRule_WhatCanBeMadeAgainIsSacrificedFirstForDisk(t *testing.T) {
	t.Parallel()
	n, skep := oneServer(t, func(s *nodetest.Swarm) { s.SmallDisks = true })
	skep.Run("run", "-d", "--name", "db", "-v", "db:/d", baseImage, "sh", "-c", "while usleep 20000; do printf %01024d 1 >>/d/wal || exit 1; done")
	skep.Run("run", "--name", "mine", baseImage, "sh", "-c", "head -c 9000000 /dev/zero >/scratch")
	space, err := room.Measure(n.Path("data"))
	if err != nil {
		t.Fatal(err)
	}
	write := fmt.Sprintf("echo kept >/anonymous/file; head -c %d /dev/zero >/scratch; echo written; sleep 1d", (space.Free-space.Margin())*10/25)
	skep.Run("service", "create", "-d", "--name", "worker", "--stop-signal", "KILL", "--update-monitor", "1ms", "--mount", "dst=/anonymous", baseImage, "sh", "-c", write)
	var tasks []string
	for i := range 4 {
		if i > 0 {
			skep.Run("service", "update", "-d", "--force", "worker")
		}
		eventually(t, "the next task has written its file", func() bool { return strings.Count(skep.Run("service", "logs", "worker"), "written") == i+1 })
		tasks = append(tasks, strings.TrimSpace(skep.Run("ps", "-q", "--filter", "name=worker")))
	}
	eventually(t, "the second task's files are deleted", func() bool {
		out, _ := skep.Try("diff", tasks[1])
		return strings.Contains(out, "deleted to free disk space")
	})
	n.AwaitNamed(t, "the files of finished tasks were deleted")
	if out := skep.Run("status"); !strings.Contains(out, "finished task (2, of worker)") {
		t.Errorf("status does not say what was deleted:\n%s", out)
	}

	n.Stop(t)
	n.Start(t)
	for _, args := range [][]string{{"cp", tasks[0] + ":/scratch", "-"}, {"diff", tasks[0]}, {"commit", tasks[0]}, {"export", tasks[0]}} {
		if out, err := skep.Try(args...); err == nil || !strings.Contains(out, "deleted to free disk space") {
			t.Errorf("%s: %v: %.300s", args[0], err, out)
		}
	}
	if out, err := skep.Try("start", tasks[0]); err == nil || !strings.Contains(out, "only the swarm can start tasks") {
		t.Errorf("start: %v: %s", err, out)
	}
	eventually(t, "all logs are there", func() bool {
		out, _ := skep.Try("service", "logs", "worker")
		return strings.Count(out, "written") == len(tasks)
	})
	volume := strings.TrimSpace(skep.Run("inspect", "--size", "-f", "{{(index .Mounts 0).Name}}", tasks[0]))
	for want, args := range map[string][]string{
		"written":    {"logs", tasks[0]},
		"Shutdown":   {"service", "ps", "worker"},
		"0B":         {"ps", "--all", "--size", "--filter", "id=" + tasks[0]},
		"kept":       {"run", "--rm", "-v", volume + ":/v", baseImage, "cat", "/v/file"},
		"A /scratch": {"diff", tasks[2]},
		"running":    {"inspect", "-f", "{{.State.Status}}", "db"},
	} {
		if out := skep.Run(args...); !strings.Contains(out, want) {
			t.Errorf("%q prints %q, want %q", args, out, want)
		}
	}
	skep.Run("rm", tasks[0])

	// When nothing is left to delete, the user's own container is named, and stays.
	skep.Run("service", "rm", "worker")
	eventually(t, "the tasks are removed", func() bool { return skep.Run("ps", "-aq", "--filter", "name=worker") == "" })
	leaveFree(t, n.Path("data"), func(s room.Space) int64 { return s.Margin() - 10<<20 })
	n.AwaitNamed(t, "the disk is nearly full")
	if out := skep.Run("status"); !strings.Contains(out, "mine (8 MB in") || !strings.Contains(skep.Run("diff", "mine"), "A /scratch") {
		t.Errorf("the user's container is not named, or has lost its files:\n%s", out)
	}
}

// leaveFree fills the disk of dir with a file, up to the free space that want returns.
func leaveFree(t *testing.T, dir string, want func(room.Space) int64) {
	t.Helper()
	space, err := room.Measure(dir)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, space.Free-want(space)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Each run of the job leaves empty files that take nearly a third of the inodes.
func TestRoom_FinishedJobsGiveWayForInodes(t *testing.T) {
	t.Parallel()
	n, skep := oneServer(t, func(s *nodetest.Swarm) { s.SmallDisks = true })
	space, err := room.Measure(n.Path("data"))
	if err == nil {
		err = unix.Mount("", n.Path("data"), "", unix.MS_REMOUNT, fmt.Sprintf("nr_inodes=%d", space.Files-space.FreeFiles+20_000))
	}
	if err != nil {
		t.Fatal(err)
	}
	const touch = "mkdir /f; cd /f; for i in $(seq 60); do seq ${i}00 ${i}99 | xargs touch || exit 1; usleep 10000; done"
	skep.Run("service", "create", "--name", "job", "--mode", "replicated-job", "--replicas", "4", "--max-concurrent", "1", "--restart-condition", "none",
		baseImage, "sh", "-c", touch)
	if out := skep.Run("service", "ps", "job"); strings.Count(out, "Complete ") != 8 {
		t.Errorf("not all runs have completed:\n%s", out)
	}
	n.AwaitNamed(t, "the files of finished tasks were deleted")

	skep.Run("service", "rm", "job")
	eventually(t, "the tasks are removed", func() bool { return skep.Run("ps", "-aq") == "" })
	space, _ = room.Measure(n.Path("data"))
	skep.Run("run", "--name", "mine", "-w", "/f", baseImage, "sh", "-c", fmt.Sprintf("seq %d | xargs touch", space.FreeFiles-space.Files/20))
	n.AwaitNamed(t, `the disk is nearly full: .* inodes left`)
	eventually(t, "the user's container is named", func() bool { return strings.Contains(skep.Run("status"), "mine (") })
}

// The standby keeps its volumes on a disk of their own, which other data fills.
func TestRoom_StatusReportsDeletedEarlierStates(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1", "w1")
	m1, w1 := s.Node(t, "m1"), s.Node(t, "w1")
	w1.Stop(t)
	disk := w1.Path("data", "volumes")
	w1.Shell(t, "mount -t tmpfs -o size=300m,mode=700 tmpfs "+disk)
	w1.Start(t)
	skep := m1.CLI(t, nodeBinary(t))
	skep.LoadBusybox()
	skep.Run("tag", "busybox", baseImage)
	skep.Run("volume", "create", "-d", "skep", "-o", "copies=2", "-o", "every=5s", "uploads")
	skep.Run("node", "update", "--availability", "pause", "w1")
	skep.Run("service", "create", "--name", "web", "--update-monitor", "1ms", "--mount", "src=uploads,dst=/d", baseImage,
		"sh", "-c", "cd /d; for i in $(seq 10); do head -c 3000000 /dev/urandom >p$i; done; sleep 1d")
	skep.Run("node", "update", "--availability", "active", "w1")
	lists := func(row string) func() bool {
		return func() bool {
			return strings.Contains(strings.Join(strings.Fields(skep.Run("volume", "ls", "--all")), " "), row)
		}
	}
	eventually(t, "the standby has the files", lists("standby 30MB"))
	skep.Run("exec", "web", "rm", "/d/p1", "/d/p2")
	eventually(t, "the standby has the state before the deletion", lists("earlier 30MB"))
	m1.AwaitWell(t)

	leaveFree(t, fmt.Sprintf("/proc/%d/root%s", w1.PID(), disk), func(s room.Space) int64 { return s.Reserve() - 10<<20 }) // deleting the base is not enough
	skep.Run("exec", "web", "rm", "/d/p3")                                                                                 // the newest state is kept longer than the others
	m1.AwaitNamed(t, "node w1: .*earlier states of volumes were deleted from "+disk)
	if out := skep.Run("status"); !strings.Contains(out, "of uploads)") {
		t.Errorf("status does not name the volume:\n%s", out)
	}
}
