package swarmtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestCredentials_LetAnOperatorInAndUnlock goes the way of a new operator: what
// skep credentials prints is appended to the node file, and docker uses the context.
func TestCredentials_LetAnOperatorInAndUnlock(t *testing.T) {
	t.Parallel()
	file, _, _ := strings.Cut(nodetest.File, "admin:")
	skep := nodeBinary(t)
	n := nodetest.New(t, skep, "credentials", strings.Replace(file, "init: {}", "init: {autolock: true}", 1))
	config := t.TempDir()
	run := func(in, program string, args ...string) (out, errs string, err error) {
		err = n.Do(func() error {
			var stdout, stderr strings.Builder
			cmd := exec.CommandContext(t.Context(), program, args...)
			cmd.Env = append(os.Environ(), "DOCKER_CONFIG="+config, "DOCKER_HOST=")
			cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(in), &stdout, &stderr
			err := cmd.Run()
			out, errs = stdout.String(), stderr.String()
			return err
		})
		return out, errs, err
	}
	lines, errs, err := run("", skep, "credentials", "my-swarm", "--host", "127.0.0.1")
	if err != nil {
		t.Fatalf("credentials: %v %s", err, errs)
	}
	lines = strings.Replace(lines, "unix:///run/skep.sock", "unix://{{dir}}/skep.sock", 1)
	n.WriteFile(t, strings.TrimSuffix(strings.Replace(file, "init: {}", "init: {autolock: true}", 1), "\n")+lines)
	n.Start(t)

	docker := dockerCLI(t)
	if out, errs, err := run("", docker, "--context", "my-swarm", "node", "ls"); err != nil || !strings.Contains(out, "Leader") {
		t.Fatalf("node ls: %v %s%s", err, out, errs)
	}
	viewer := filepath.Join(t.TempDir(), "bob.dockercontext")
	for _, args := range [][]string{
		{skep, "credentials", "my-swarm", "--user", "bob", "--role", "viewer", "--output", viewer},
		{"tar", "-xf", viewer, "-C", t.TempDir(), "tls/docker/key.pem"}, // for other clients
		{docker, "context", "import", "bobs", viewer},
		{docker, "--context", "bobs", "node", "ls"},
	} {
		if out, errs, err := run("", args[0], args[1:]...); err != nil {
			t.Fatalf("%q: %v %s%s", args, err, out, errs)
		}
	}
	if out, errs, err := run("", docker, "--context", "bobs", "swarm", "unlock-key", "-q"); err == nil || !strings.Contains(errs, "bob is viewer") {
		t.Errorf("a viewer got the unlock key: %v %s%s", err, out, errs)
	}
	key, errs, err := run("", docker, "--context", "my-swarm", "swarm", "unlock-key", "-q")
	if err != nil {
		t.Fatalf("unlock-key: %v %s", err, errs)
	}

	n.Stop(t)
	n.Launch(t)
	state := func() string {
		out, _, _ := run("", docker, "--context", "my-swarm", "info", "--format", "{{.Swarm.LocalNodeState}}")
		return strings.TrimSpace(out)
	}
	eventually(t, "the node is locked", func() bool { return state() == "locked" })
	if out, errs, err := run(key, docker, "--context", "bobs", "swarm", "unlock"); err == nil || !strings.Contains(errs, "bob is viewer") {
		t.Errorf("a viewer unlocked the node: %v %s%s", err, out, errs)
	}
	if out, errs, err := run(key, docker, "--context", "my-swarm", "swarm", "unlock"); err != nil {
		t.Fatalf("unlock: %v %s%s", err, out, errs)
	}
	if got := state(); got != "active" {
		t.Errorf("after the unlocking the node is %s", got)
	}
	n.Stop(t)
}
