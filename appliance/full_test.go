package appliance_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/nodetest"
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
	if err := unix.Mount("tmpfs", data, "tmpfs", 0, "size=250m"); err != nil {
		t.Fatal(err)
	}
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
	for _, remedy := range []string{"builder prune -af", "image rm first", "image prune -af", "container prune -f", "volume prune -af"} {
		fillUp(t, fill)
		docker.Run(strings.Fields(remedy)...)
	}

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

	if err := os.Remove(fill); err != nil {
		t.Fatal(err)
	}
	eventually(t, "changes are taken again", func() bool {
		_, err := docker.Try("network", "create", "-d", "overlay", "again")
		return err == nil
	})
	docker.Run("run", "--rm", "busybox", "true")
	if strings.Contains(answer(t, n, "skep/problems"), "the disk is full") {
		t.Error("the disk is not full any more")
	}
	docker.Run("rm", "-f", "stays")
	n.Stop(t)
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
