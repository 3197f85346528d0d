package volumetest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
)

const upgradeProject = `services:
  web:
    image: skep/hello
    hostname: VERSION
    ports: ["8080:80"]
    deploy:
      replicas: 3
      update_config: {monitor: 1s}
      labels: {skep.http.host: shop.test, skep.http.port: "80", skep.http.tls: "off"}
`

// upgrade is a swarm of an earlier release, with a site, a database that has a copy, and two users.
type upgrade struct {
	server
	dir string // has the project and the users' contexts
}

func TestUpgrade_LosesNoRequestAndNoWrite(t *testing.T) {
	managersFirst := []string{"mgr1", "mgr2", "mgr3", "w1", "w2"}
	workersFirst := []string{"w2", "w1", "mgr3", "mgr2", "mgr1"}
	for name, order := range map[string][]string{"managers first": managersFirst, "workers first": workersFirst} {
		t.Run(name, func(t *testing.T) {
			u := newUpgrade(t, nodetest.PreviousRelease)
			tasks := u.tasks()
			stopWrites, stopVisits := u.writeWithoutFailure(), u.visitWithoutFailure()
			u.binary = nodetest.Binary(t)
			u.SetBinary(u.binary)
			for _, name := range order {
				t.Logf("upgrading %s", name)
				u.node(name).Upgrade(t)
				u.awaitRecovery()
				u.checkUsers()
				u.checkPipe()
			}
			u.manager.AwaitWell(t)
			u.skep().Run("swarm", "level", "--raise")
			u.deploy("second")
			if now := u.tasks(); !slices.Equal(now, tasks) {
				t.Errorf("tasks were replaced: %q, now %q", tasks, now)
			}
			u.deploy("third")
			u.skep().Run("stack", "rollback", "shop")
			u.checkSite("second")
			u.checkUsers()
			stopVisits()
			stopWrites()

			// Both versions have written to the copy, which now becomes the data.
			u.survive(func(home *nodetest.Node) loss {
				home.ShutDown(t, "poweroff")
				u.awaitOtherHome(home)
				return loss{}
			})
		})
	}
}

func newUpgrade(t *testing.T, release string) *upgrade {
	t.Helper()
	r := newRig(t)
	r.binary = nodetest.Released(t, release)
	r.SetBinary(r.binary)
	r.Systemd = true
	r.form("mgr1", "mgr2", "mgr3", "w1", "w2")
	u := &upgrade{server: startServer(r, postgreSQL(t)), dir: t.TempDir()}
	u.records.pace = 50 * time.Millisecond
	u.node("w1").CLI(t, u.Docker).LoadBusybox()
	u.docker().Run("service", "create", "-q", "--no-resolve-image", "--name", "box", "--constraint", "node.hostname==w1", "busybox", "sleep", "1d")
	u.skep().Run("http", "enable", "--email", "ops@example.com", "--directory", "https://127.0.0.1:1/directory")
	u.deploy("first")
	u.deploy("second")
	for _, user := range []string{"ann", "bob"} {
		file := filepath.Join(u.dir, user+".dockercontext")
		u.skep().Run("credentials", "add", user, "--role", "admin", "--output", file)
		must(t, u.onLaptop("context", "import", user, file))
	}
	u.skep().Run("credentials", "revoke", "bob")
	u.awaitRecovery()
	return u
}

func (u *upgrade) deploy(version string) {
	file := filepath.Join(u.dir, "compose.yaml")
	must(u.tb, os.WriteFile(file, []byte(strings.Replace(upgradeProject, "VERSION", version, 1)), 0o644))
	u.skep().Run("stack", "deploy", "--detach=false", "--resolve-image", "never", "-c", file, "shop")
	u.checkSite(version)
}

// tasks returns the IDs of the tasks that are meant to run.
func (u *upgrade) tasks() []string {
	return slices.Sorted(strings.FieldsSeq(u.docker().Run("service", "ps", "-q", "--filter", "desired-state=running", "db", "box", "shop_web")))
}

// awaitRecovery waits until the next node may be upgraded.
func (u *upgrade) awaitRecovery() {
	var out string
	if !nodetest.Eventually(func() bool {
		out, _ = u.docker().Try("node", "ls")
		return strings.Count(out, "Ready") == 5 && strings.Count(out, "Reachable") == 2
	}) {
		u.tb.Fatalf("the swarm is not complete:\n%s", out)
	}
	u.awaitCopy("data", time.Now())
	u.await("data", "is ready to fail over", func(v api.Volume) bool { return v.State == "ready to fail over" })
}

func (u *upgrade) onLaptop(args ...string) error {
	var out strings.Builder
	cmd := exec.CommandContext(u.tb.Context(), u.binary, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"DOCKER_CONFIG=" + u.dir}, &out, &out
	if err := u.outside.DoInNetwork(cmd.Run); err != nil {
		return fmt.Errorf("%q: %w\n%s", args, err, &out)
	}
	return nil
}

func (u *upgrade) checkUsers() {
	must(u.tb, u.onLaptop("--context", "ann", "node", "ls"))
	if u.onLaptop("--context", "bob", "node", "ls") == nil {
		u.tb.Error("a revoked user lists the nodes")
	}
}

// checkPipe sends more than all windows on the way can hold through a task on a worker, and back.
func (u *upgrade) checkPipe() {
	want := strings.Repeat("0123456789abcdef", 1<<20)
	if got := u.skep().Pipe(strings.NewReader(want), "exec", "-i", "box", "cat"); string(got) != want {
		u.tb.Errorf("cat has returned %d bytes of %d, or other ones", len(got), len(want))
	}
}

// page asks a node for the site, at the proxy's port or the published one.
func (u *upgrade) page(ctx context.Context, n *nodetest.Node, port int) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s:%d/", n.Addr, port), nil)
	if err != nil {
		return "", err
	}
	req.Host = "shop.test"
	resp, err := u.outside.Client().Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

func (u *upgrade) checkSite(version string) {
	for _, n := range u.Nodes()[1:] {
		var page string
		var err error
		if !nodetest.Eventually(func() bool {
			page, err = u.page(u.tb.Context(), n, 80)
			return strings.Contains(page, "hostname: "+version)
		}) {
			u.tb.Fatalf("%s does not serve the %s version: %q, %v", n.Name, version, page, err)
		}
	}
}

func (u *upgrade) visitWithoutFailure() (stop func()) {
	visits := 0
	u.tb.Cleanup(func() { u.tb.Logf("%d requests", visits) })
	return repeat(u.tb, 50*time.Millisecond, func(ctx context.Context) {
		for _, n := range u.Nodes()[1:] {
			for _, port := range []int{80, 8080} {
				visits++
				if _, err := u.page(ctx, n, port); err != nil && ctx.Err() == nil {
					u.tb.Errorf("a request to port %d of %s has failed: %v", port, n.Name, err)
				}
			}
		}
	})
}
