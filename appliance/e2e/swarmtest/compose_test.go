package swarmtest

import (
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var compose = flag.String("compose", "", "path of the program docker-compose, version 2 or later, for TestCompose")

// TestCompose brings up the project in testdata/compose with Docker Compose, and takes it down.
func TestCompose(t *testing.T) {
	if *compose == "" {
		needs.Extra(t, "needs Docker Compose: -compose PATH: run make test-tools")
	}
	n := nodetest.New(t, nodeBinary(t), "compose", nodetest.File)
	n.Start(t)
	docker := n.CLI(t, dockerCLI(t))
	docker.LoadBusybox()
	config := t.TempDir()
	plugins := filepath.Join(config, "cli-plugins")
	if err := errors.Join(os.Mkdir(plugins, 0o700), os.Symlink(*compose, filepath.Join(plugins, "docker-compose"))); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) string {
		t.Helper()
		return docker.Run(append([]string{"--config", config, "compose", "-f", "testdata/compose/compose.yaml"}, args...)...)
	}
	serves := func() bool {
		resp, err := n.Client().Get("http://127.0.0.1:8080/")
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		page, _ := io.ReadAll(resp.Body)
		return string(page) == "built\nstored\n"
	}

	run("up", "-d", "--wait")
	eventually(t, "the page has what was built and what is in the volume", serves)
	if out := run("run", "--rm", "visitor", "sh", "-c", "wget -qO- web && ! nslookup db"); !strings.Contains(out, "stored") {
		t.Errorf("the visitor got %s", out)
	}
	before := run("ps", "-q")
	if run("up", "-d"); run("ps", "-q") != before {
		t.Error("a second up replaced containers")
	}
	run("up", "-d", "--wait", "--force-recreate")
	eventually(t, "the page is back", serves)
	run("exec", "-T", "web", "wget", "-qO-", "shop-db-1")

	run("down", "--volumes", "--rmi", "local")
	if left := docker.Run("network", "ls") + docker.Run("volume", "ls") + docker.Run("images"); strings.Contains(left, "shop") {
		t.Errorf("left after down:\n%s", left)
	}
	eventually(t, "nothing is left of the containers", func() bool { return len(n.Leftovers()) == 0 })
}
