package swarmtest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/pki/identity"
	"skep/store/needs"
)

// No service manager restarts this node. Its disk refuses a write to the Raft log, and then several starts.
func TestRestart_AfterDiskErrorsKeepsTheUnlockKey(t *testing.T) {
	t.Parallel()
	chattr := needs.Program(t, "chattr")
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 1 << 30} }
	n := s.Add(t, "m1", "")
	n.Start(t)
	docker := n.CLI(t, dockerCLI(t))
	docker.Run("swarm", "init", "--autolock")
	key := unlockKey(docker)
	resealed(t, n, 1)

	files := n.Path("data", "lock") + " " + n.Path("data", "raft", "*", "raft.db")
	change := func() bool {
		_, err := docker.Try("node", "update", "--label-add", fmt.Sprint("a=", len(n.Log())), "m1")
		return err == nil
	}
	breakDisk := func() {
		const restart = "so that it stays unlocked"
		before := strings.Count(n.Log(), restart)
		n.Shell(t, chattr+" +i "+files)
		change()
		eventually(t, "a start fails, too", func() bool { return strings.Count(n.Log(), restart) >= before+2 })
	}
	breakDisk()
	n.Shell(t, chattr+" -i "+files)
	eventually(t, "the manager works again", change)
	n.AwaitWell(t)

	raw, err := identity.ParseUnlockKey(key)
	if err != nil {
		t.Fatal(err)
	}
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{key, string(raw)} {
		if strings.Contains(string(env)+n.Log(), secret) || search(t, n.Path("data"), secret) > 0 {
			t.Error("the key is in the environment, the log or a file")
		}
	}

	t.Log("a user who ends the process between two starts locks the node")
	breakDisk()
	n.Kill(t)
	n.Shell(t, chattr+" -i "+files)
	locked(t, n, docker)
	unlock(t, docker, key)
	n.AwaitWell(t)
}
