// Package declarativetest drives a real node with clients that compare what they read back with what
// they want: Ansible and OpenTofu. Their second run must find nothing to do. make test-declarative
// installs them and runs it.
package declarativetest

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// machine is a node, and a copy of one client's files.
type machine struct {
	*testing.T
	node   *nodetest.Node
	docker *nodetest.CLI
	// clients is the prefix below which the clients are installed, and dir is where they run.
	clients, dir string
}

// newMachine starts a node that has the image busybox and is in no swarm. With SKEP_DOCKERD_PATH it
// starts dockerd instead, which shows whether a difference is the client's own.
func newMachine(t *testing.T, files string) *machine {
	t.Helper()
	m := &machine{T: t, clients: os.Getenv("SKEP_DECLARATIVE"), dir: t.TempDir()}
	if m.clients == "" {
		needs.Extra(t, "needs Ansible and OpenTofu: make test-declarative installs them")
	}
	needs.Root(t)
	t.Parallel()
	if err := os.CopyFS(m.dir, os.DirFS(filepath.Join("testdata", files))); err != nil {
		t.Fatal(err)
	}
	m.node = nodetest.NewSwarm(t, nodetest.Binary(t), "").Add(t, "n1", "")
	m.docker = m.node.CLI(t, needs.Program(t, "docker"))
	if os.Getenv("SKEP_DOCKERD_PATH") == "" {
		m.node.Start(t)
	} else {
		m.node.StartDockerd(t)
		m.docker.Run("swarm", "leave", "--force")
	}
	m.docker.LoadBusybox()
	return m
}

// run runs a client in the node's network namespace, where it reaches nothing else, and returns its output.
func (m *machine) run(program string, args ...string) string {
	m.Helper()
	bin := filepath.Join(m.clients, "bin")
	cmd := exec.CommandContext(m.Context(), filepath.Join(bin, program), args...)
	cmd.Dir = m.dir
	cmd.Env = []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + m.dir, "LC_ALL=C.UTF-8", "DOCKER_HOST=" + m.node.Host(),
		"ANSIBLE_PIPELINING=1", "ANSIBLE_REMOTE_TMP=" + filepath.Join(m.dir, "tmp"),
	}
	var out []byte
	if err := m.node.DoInNetwork(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	}); err != nil {
		m.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// settled waits until exactly these services and containers run, and returns the IDs of all containers that do.
func (m *machine) settled(want ...string) (ids []string) {
	m.Helper()
	var got []string
	slices.Sort(want)
	if !nodetest.Eventually(func() bool {
		if states := m.eachService("{{with .UpdateStatus}}{{.State}}{{end}}"); strings.Contains(states, "updating") {
			return false
		}
		got, ids = nil, nil
		for line := range strings.Lines(m.docker.Run("ps", "--format", "{{.ID}} {{.Names}}")) {
			id, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			service, _, _ := strings.Cut(name, ".")
			got, ids = append(got, service), append(ids, id)
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	}) {
		m.Fatalf("%v run, want %v", got, want)
	}
	slices.Sort(ids)
	return ids
}

// eachService prints a template for all services.
func (m *machine) eachService(template string) string {
	m.Helper()
	ids := strings.Fields(m.docker.Run("service", "ls", "-q"))
	if len(ids) == 0 {
		return ""
	}
	return m.docker.Run(append([]string{"service", "inspect", "-f", template}, ids...)...)
}

// prints fails unless a command in a container, or in a task of a service, prints want.
func (m *machine) prints(want, name, command string) {
	m.Helper()
	id, _, _ := strings.Cut(m.docker.Run("ps", "-q", "-f", "name="+name), "\n")
	if got := strings.TrimSpace(m.docker.Run("exec", id, "sh", "-c", command)); got != want {
		m.Errorf("%s in %s prints %q, want %q", command, name, got, want)
	}
}

// empty fails if anything is left that a client has made. All of that has "app" in its name.
func (m *machine) empty() {
	m.Helper()
	var left string
	if !nodetest.Eventually(func() bool {
		left = m.docker.Run("ps", "-a")
		for _, kind := range []string{"service", "network", "volume", "secret", "config", "image"} {
			left += m.docker.Run(kind, "ls")
		}
		return !strings.Contains(left, "app")
	}) {
		m.Errorf("left behind:\n%s", left)
	}
}
