// Package setuptest tests and measures "skep node add": on Debian servers with systemd and sshd, and on nodes that have
// the node file of a flashed disk. make test-setup runs it.
package setuptest

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var (
	enabled = flag.Bool("setup", false, "run the tests of skep node add")
	release = flag.String("release", "", "a directory with the output of make release or make packages")
)

// rig is a laptop, and the switch that connects it to the machines.
type rig struct {
	*nodetest.Swarm
	tb     testing.TB
	laptop *nodetest.Node
	ssh    *nodetest.SSH
	// credentials is the output of "skep credentials prod".
	credentials string
}

func newTestRig(t *testing.T) *rig {
	t.Helper()
	if !*enabled {
		needs.Extra(t, "needs -setup: run make test-setup")
	}
	t.Parallel()
	return newRig(t)
}

func newRig(tb testing.TB) *rig {
	tb.Helper()
	binary := nodetest.Binary(tb)
	docker, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	must(tb, err)
	r := &rig{tb: tb, Swarm: nodetest.NewSwarm(tb, binary, strings.TrimSpace(string(docker)))}
	r.Rent(tb, nodetest.Rental{})
	r.laptop = r.Add(tb, "laptop", "")
	r.ssh = nodetest.NewSSH(tb, r.laptop.Dir)
	must(tb, os.Symlink(binary, r.laptop.Path("skep")))
	must(tb, os.Symlink(r.Docker, r.laptop.Path("docker")))
	return r
}

// server boots a Debian without Skep. ssh knows it by its name, at its public address.
func (r *rig) server(name string, packages ...string) *nodetest.Node {
	r.tb.Helper()
	n := r.Add(r.tb, name, "")
	n.InstallDebian(r.tb, r.ssh, packages...)
	r.ssh.Configure(r.tb, "Host "+name+"\nHostName "+n.Public().String())
	return n
}

// flashed starts a node whose file has only the output of "skep credentials", and its own paths.
func (r *rig) flashed(name string) *nodetest.Node {
	r.tb.Helper()
	if r.credentials == "" {
		var err error
		r.credentials, err = r.try("skep credentials prod 2>/dev/null")
		must(r.tb, err)
	}
	n := r.Add(r.tb, name, "")
	n.WriteFile(r.tb, "data_dir: {{dir}}/data\n"+strings.Replace(r.credentials, "/run/skep.sock", "{{dir}}/skep.sock", 1))
	n.Start(r.tb)
	return n
}

// command returns a line of the laptop's shell. In it, $NAME is the private address of a machine.
func (r *rig) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(r.tb.Context(), "sh", "-ec", line)
	cmd.Dir = r.laptop.Dir
	cmd.WaitDelay = time.Minute
	cmd.Env = []string{"PATH=" + r.laptop.Dir + ":" + os.Getenv("PATH"), "HOME=" + r.laptop.Dir, "RELEASE=" + *release}
	for _, n := range r.Nodes() {
		cmd.Env = append(cmd.Env, n.Name+"="+n.Addr.String())
	}
	return cmd
}

func (r *rig) try(line string) (string, error) {
	var out strings.Builder
	cmd := r.command(line)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := r.laptop.DoInNetwork(cmd.Run)
	return out.String(), err
}

// run types a line that must succeed, and whose output must match the patterns.
func (r *rig) run(line string, patterns ...string) string {
	r.tb.Helper()
	return r.expect(true, line, patterns)
}

func (r *rig) fails(line string, patterns ...string) string {
	r.tb.Helper()
	return r.expect(false, line, patterns)
}

func (r *rig) expect(success bool, line string, patterns []string) string {
	r.tb.Helper()
	began := time.Now()
	out, err := r.try(line)
	if _, isTest := r.tb.(*testing.T); isTest {
		r.tb.Logf("$ %s (%.1f s)\n%s", line, time.Since(began).Seconds(), out)
	}
	if (err == nil) != success {
		r.tb.Fatalf("%s: %v; want success: %t\n%s", line, err, success, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			r.tb.Errorf("the output of %s does not match %s", line, pattern)
		}
	}
	if strings.Contains(out, "SWMTKN") || strings.Contains(out, "docker.example.com") {
		r.tb.Errorf("the output of %s has a token or a made-up host", line)
	}
	return out
}

// await repeats a line until it succeeds and its output matches.
func (r *rig) await(line, pattern string) {
	r.tb.Helper()
	var out string
	var err error
	if !nodetest.Eventually(func() bool {
		out, err = r.try(line)
		return err == nil && regexp.MustCompile(pattern).MatchString(out)
	}) {
		r.tb.Fatalf("%s: %v; want %s\n%s", line, err, pattern, out)
	}
}

func (r *rig) wantLogins(want int) {
	r.tb.Helper()
	if got := len(r.ssh.Logins()); got != want {
		r.tb.Errorf("%d ssh logins; want %d", got, want)
	}
}

// on returns a line that runs a script as root on a server.
func on(n *nodetest.Node, script string) string {
	return "ssh root@" + n.Name + " sh -e <<'END'\n" + script + "\nEND"
}

// image names a registry that refuses connections, so that no task waits for a pull.
const image = "localhost:1/app"

// loadImage gives a server busybox as [image].
func (r *rig) loadImage(n *nodetest.Node) {
	r.tb.Helper()
	nodetest.BusyboxArchive(r.tb, r.laptop.Path("busybox.tar"))
	r.run("ssh root@" + n.Name + " 'skep load -q && skep tag busybox " + image + "' <busybox.tar")
}

// deploySite deploys a site that needs neither a registry nor a CA, and visits it at a machine's public address.
func (r *rig) deploySite(n *nodetest.Node) {
	r.tb.Helper()
	const stack = `services: {web: {image: skep/hello, deploy: {labels: {skep.http.host: shop.test, skep.http.port: "80", skep.http.tls: internal}}}}`
	r.run("echo '" + stack + "' >compose.yaml; skep stack deploy --detach shop")
	r.visit(n)
}

func (r *rig) visit(n *nodetest.Node) {
	r.tb.Helper()
	r.await("curl -qfsSk -m 5 --resolve shop.test:443:"+n.Public().String()+" https://shop.test/", "path: /")
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
