package comparetest

import (
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"skep/appliance/e2e/projecttest"
	"skep/store/needs"
)

func TestStackDeploy_DiffersFromComposeUpOnlyAsListed(t *testing.T) {
	if os.Getenv("SKEP_DOCKERD_PATH") == "" {
		needs.Extra(t, "needs dockerd: make compare unpacks it")
	}
	const folder = "../projecttest/testdata"
	// Each side changes its copy.
	ours, theirs := projecttest.Load(t, folder), projecttest.Load(t, folder)
	program := projecttest.Program(t)
	swarm, compose := projecttest.NewSwarm(t, program, ours), projecttest.NewCompose(t, program, theirs)

	var all sync.WaitGroup
	var mu sync.Mutex
	var skep, dockerd []string
	containerID := regexp.MustCompile(`(hostname |HOSTNAME=)[0-9a-f]{12}\b`)
	observe := func(into *[]string, runner projecttest.Runner, p *projecttest.Project) {
		text := containerID.ReplaceAllString(strings.Join(projecttest.Observe(t, runner, p), "\n"), "${1}ID")
		mu.Lock()
		defer mu.Unlock()
		*into = append(*into, strings.Split(text, "\n")...)
	}
	for i := range ours {
		all.Go(func() { observe(&skep, swarm, ours[i]) })
		all.Go(func() { observe(&dockerd, compose, theirs[i]) })
	}
	if all.Wait(); !t.Failed() {
		explain(t, "testdata/compose-differences.txt", skep, dockerd)
	}
}
