package swarmtest

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
)

// TestNode_GoesBeforeItsContainers looks at the priority of each thread: 20 less
// its nice value, as the system call has it.
func TestNode_GoesBeforeItsContainers(t *testing.T) {
	t.Parallel()
	own := priority(t, 0)
	node := own
	if own == 20 { // nobody chose one for this test
		node = 30
	}
	n := nodetest.New(t, nodeBinary(t), "ahead", nodetest.File)
	n.Start(t)
	tasks, err := filepath.Glob("/proc/" + strconv.Itoa(n.PID()) + "/task/*")
	if err != nil || len(tasks) == 0 {
		t.Fatalf("threads: %v, %v", tasks, err)
	}
	for _, task := range tasks {
		id, err := strconv.Atoi(filepath.Base(task))
		if err != nil {
			t.Fatal(err)
		}
		if p := priority(t, id); p != node && p != 0 { // 0 if it has ended
			t.Errorf("a thread of the node has priority %d, not %d", p, node)
		}
	}
	n.CLI(t, dockerCLI(t)).Run("run", "-d", "skep/hello")
	all := n.Processes()
	if len(all) == 0 {
		t.Fatal("found no process of a container")
	}
	for _, pid := range all {
		exe, _ := os.Readlink("/proc/" + strconv.Itoa(pid) + "/exe")
		if p := priority(t, pid); p != own {
			t.Errorf("%s has priority %d, not %d", exe, p, own)
		}
	}
	n.Stop(t)
}

func priority(t *testing.T, id int) int {
	t.Helper()
	p, err := unix.Getpriority(unix.PRIO_PROCESS, id)
	if err != nil && !errors.Is(err, unix.ESRCH) {
		t.Fatal(err)
	}
	return p
}

// 'docker buildx create' runs BuildKit in a container whose name has this prefix.
func TestBuild_GetsMemoryProcessorAndDiskAfterServices(t *testing.T) {
	t.Parallel()
	_, skep := oneServer(t, func(*nodetest.Swarm) {})
	const show = `echo score=$(cat /proc/self/oom_score_adj) io=$(ionice) cpu=$(cat /sys/fs/cgroup/cpu/cpu.shares /sys/fs/cgroup/cpu.weight 2>/dev/null).`
	last := regexp.MustCompile(`score=1000 io=idle cpu=(32|\d)\.`)
	project := t.TempDir()
	writeFiles(t, project, "Dockerfile", "FROM "+baseImage+"\nRUN "+show)
	for _, tt := range []struct {
		args   []string
		isLast bool
	}{
		{args: []string{"build", project}, isLast: true},
		{args: []string{"run", "--rm", "--name", "buildx_buildkit_skep0", baseImage, "sh", "-c", show}, isLast: true},
		{args: []string{"run", "--rm", baseImage, "sh", "-c", show}},
	} {
		if out := skep.Run(tt.args...); last.MatchString(out) != tt.isLast {
			t.Errorf("%q prints %s", tt.args, out)
		}
	}
}
