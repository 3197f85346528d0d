package swarmtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// TestFullDisk_IsToldBorneAndLeftBehind fills a small file system under a node,
// starts the node again on it and makes room.
func TestFullDisk_IsToldBorneAndLeftBehind(t *testing.T) {
	t.Parallel()
	binary := nodeBinary(t)
	n := nodetest.New(t, binary, "full", nodetest.File)
	data := n.Path("data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	mountSmallDisk(t, data)
	t.Cleanup(func() { leave(t, n, binary, data) })
	n.Start(t)
	docker := n.CLI(t, dockerCLI(t))
	docker.LoadBusybox()
	for _, name := range []string{"stays", "goes"} {
		docker.Run("run", "-d", "--name", name, "--stop-signal", "KILL", "busybox", "sleep", "1000")
	}
	began := docker.Run("inspect", "-f", "{{.State.StartedAt}}", "stays")

	docker.Run("run", "--name", "ended", "-v", "unused:/d", "busybox", "cp", "/bin/busybox", "/d/file")
	docker.Run("commit", "ended", "first")
	docker.Run("commit", "--message", "other", "ended", "second")

	docker.Run("service", "create", "-d", "--name", "filler", "--stop-grace-period", "0s", "busybox", "sleep", "1000")
	hasTask := func() bool { return docker.Run("ps", "-aq", "--filter", "name=filler") != "" }
	eventually(t, "the service has its task", hasTask)

	fill := n.Path("data", "fill")
	fillUp(t, fill)
	eventually(t, "docker info warns of the disk", func() bool {
		return strings.Contains(docker.Run("info"), "WARNING: the disk is full: "+data)
	})
	tries := 0 // a manager looks at its disk each second, so the first may still be taken
	eventually(t, "changes are refused with the reason", func() bool {
		tries++
		out, err := docker.Try("network", "create", "-d", "overlay", fmt.Sprintf("more%d", tries))
		return err != nil && strings.Contains(out, "is full") && strings.Contains(out, "free some space")
	})
	docker.Run("rm", "-f", "goes") // makes room, so it must not be refused
	for _, remedy := range []string{"builder prune -af", "image rm first", "image prune -af", "container prune -f", "volume prune -af", "service rm filler"} {
		fillUp(t, fill)
		docker.Run(strings.Fields(remedy)...)
	}
	eventually(t, "the service's task is removed", func() bool { return !hasTask() })

	n.Stop(t)
	fillUp(t, fill)
	n.Start(t)
	if now := docker.Run("inspect", "-f", "{{.State.StartedAt}}", "stays"); now != began {
		t.Errorf("the container began at %s, and now at %s", began, now)
	}
	if left := docker.Run("images", "--format", "{{.Repository}}") + docker.Run("volume", "ls", "-q"); left != "busybox\n" {
		t.Errorf("after the prunes there are %q", left)
	}
	if out := docker.Run("exec", "stays", "echo", "alive"); out != "alive\n" {
		t.Errorf("the container says %q", out)
	}
	if !strings.Contains(answer(t, n, "skep/problems"), "the disk is full") {
		t.Error("the node does not tell of its disk after a start")
	}

	// Changes of what exists are taken until the reserve of the Raft log is used up.
	fillUp(t, fill)
	id := strings.TrimSpace(docker.Run("info", "--format", "{{.Swarm.NodeID}}"))
	acknowledged := 0
	change := func() (string, error) {
		args := []string{"node", "update", id, "--label-add", fmt.Sprint("round=", acknowledged+1)}
		for i := range 4 {
			args = append(args, "--label-add", fmt.Sprint(i, "=", strings.Repeat("x", 120<<10)))
		}
		out, err := docker.Try(args...)
		if err == nil {
			acknowledged++
		}
		return out, err
	}
	for range 100 {
		if _, err := change(); err != nil {
			break
		}
	}
	eventually(t, "the manager says why it takes no part", func() bool {
		const why = "the disk of this manager is full"
		out, _ := change()
		return strings.Contains(out, why) && strings.Contains(answer(t, n, "skep/problems"), why)
	})
	docker.Run("exec", "stays", "true")

	if err := os.Remove(fill); err != nil {
		t.Fatal(err)
	}
	eventually(t, "changes are taken again", func() bool {
		_, err := docker.Try("network", "create", "-d", "overlay", "again")
		return err == nil
	})
	if round, _ := strconv.Atoi(strings.TrimSpace(docker.Run("node", "inspect", "-f", "{{.Spec.Labels.round}}", id))); round < max(acknowledged, 1) {
		t.Errorf("it has change %d of %d", round, acknowledged)
	}
	docker.Run("run", "--rm", "busybox", "true")
	n.AwaitWell(t)
	docker.Run("rm", "-f", "stays")
	n.Stop(t)
}

// mountSmallDisk mounts an ext4 file system of 250 MB that keeps no blocks for root. Unlike
// on tmpfs, a directory or a new name needs room there.
func mountSmallDisk(t *testing.T, dir string) {
	t.Helper()
	disk := filepath.Join(t.TempDir(), "disk")
	if out, err := exec.CommandContext(t.Context(), needs.Program(t, "mkfs.ext4"), "-q", "-m", "0", "-b", "4096", disk, "250M").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop", disk, dir).CombinedOutput(); err != nil {
		t.Logf("tmpfs stands in for ext4, which needs a loop device: %s", out)
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=250m"); err != nil {
			t.Fatal(err)
		}
	}
}

// fillUp takes all room of a file system that the test made.
func fillUp(t *testing.T, path string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	for block := make([]byte, 1<<20); len(block) > 0; block = block[:len(block)/2] {
		for {
			if _, err := f.Write(block); errors.Is(err, unix.ENOSPC) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// leave resets the node and takes the file system away from under it.
func leave(t *testing.T, n *nodetest.Node, binary, data string) {
	t.Helper()
	_ = os.Remove(n.Path("data", "fill"))
	if n.Running() {
		n.Kill(t)
	}
	reset := n.Command(binary, "reset", "--force", "--config", n.Path("swarm.yaml"))
	var out strings.Builder
	reset.Stdout, reset.Stderr = &out, &out
	if err := errors.Join(n.Do(reset.Run), unix.Unmount(data, unix.MNT_DETACH)); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
}
