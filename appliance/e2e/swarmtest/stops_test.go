package swarmtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/appliance/e2e/nodetest"
)

// TestStops_KeepAnObjectOfEveryKind stops a manager in each way that needs no other system.
// The tests of packaging do the same with systemd, the package and the OS image.
func TestStops_KeepAnObjectOfEveryKind(t *testing.T) {
	t.Parallel()
	binary := nodeBinary(t)
	swarm := nodetest.NewSwarm(t, binary, dockerCLI(t))
	swarm.Form(t, "m1")
	n := swarm.Node(t, "m1")
	skep := n.CLI(t, binary)
	everyKind := func(what string) (string, error) {
		c := exec.CommandContext(t.Context(), "sh", "../nodetest/everykind.sh", what, binary)
		c.Env = skep.Command().Env
		out, err := c.CombinedOutput()
		return string(out), err
	}
	list := func(after string) (out string) {
		eventually(t, "all objects are there after "+after, func() bool {
			var err error
			out, err = everyKind("list")
			return err == nil
		})
		return out
	}
	if out, err := everyKind("make"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	before := list("they were made")
	for _, way := range []struct {
		name string
		do   func()
	}{
		{"SIGTERM", func() { n.Stop(t); n.Start(t) }},
		{"SIGKILL", func() { n.Kill(t); n.Start(t) }},
		{"a power cut", func() { n.PowerOff(t); n.Start(t) }},
		{"lock and unlock", func() {
			skep.Run("swarm", "update", "--autolock")
			key := skep.Run("swarm", "unlock-key", "-q")
			eventually(t, "the node has taken the key", func() bool { return strings.Contains(n.Log(), "re-encrypted all files with the new key") })
			n.Stop(t)
			n.Launch(t)
			eventually(t, "the node is locked", func() bool {
				out, _ := skep.Try("info", "--format", "{{.Swarm.LocalNodeState}}")
				return strings.HasPrefix(out, "locked")
			})
			n.AwaitNamed(t, "this node is locked")
			skep.Pipe(strings.NewReader(key), "swarm", "unlock")
		}},
	} {
		way.do()
		if diff := cmp.Diff(before, list(way.name)); diff != "" {
			t.Fatalf("after %s: -before +after\n%s", way.name, diff)
		}
		n.AwaitWell(t)
	}
}
