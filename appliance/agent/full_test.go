package agent_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sys/unix"

	"skep/appliance/wire"
	"skep/store/needs"
)

func TestAgent_StopsTasksOnAFullDiskAndDoesNotStartThemAgain(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	fill := func(name string) {
		if os.WriteFile(filepath.Join(dir, name), make([]byte, 1<<20), 0o600) == nil {
			t.Error("the disk is not full")
		}
	}
	synctest.Test(t, func(t *testing.T) {
		file, r := filepath.Join(dir, "tasks"), &runtime{}
		m, stop := start(t, file, r)
		c := m.welcome()
		m.send(c, complete(t))
		m.until(c, swarm.TaskStateRunning) // the file still says "assigned"
		expect(t, r, "retain(t1) t1@host+canary prepare start wait")

		fill("first")
		m.send(c, &wire.Message{Assignments: &wire.Assignments{
			AppliesTo: "1", ResultsIn: "2", Items: []wire.Item{task(t, swarm.TaskStateShutdown)},
		}})
		m.until(c, swarm.TaskStateShutdown)
		expect(t, r, "shutdown")
		fill("second")
		stop()

		_, stop = start(t, file, r)
		defer stop()
		expect(t, r, "")
	})
}
