// Package migratetest tests and measures skep migrate on machines that run Debian's dockerd beside
// their nodes. Its tests take minutes, so they run only with the flag -migrate, which make test-migrate sets.
package migratetest

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var enabled = flag.Bool("migrate", false, "run the tests of skep migrate with dockerd")

// runDockerd listens where Docker does, in the machine's own /run. The machine also gets its own
// /var/lib, for the journal, and its own /opt, which the daemon writes to. Forwarding is off
// before it starts, as after a boot, so it sets the policy of FORWARD to DROP. $3 may have another iptables.
const runDockerd = `
[ "$(readlink -f /var/run)" = /run ] && [ ! -e /run/docker.sock ]
mount -t tmpfs tmpfs /opt
mount -t tmpfs tmpfs /var/lib
echo 0 >/proc/sys/net/ipv4/ip_forward
echo '{"deprecated-key-path": "'$1/key.json'"}' >"$1/daemon.json"
PATH=$3:$SKEP_DOCKERD_PATH exec dockerd --config-file "$1/daemon.json" --data-root "$1/docker" --insecure-registry "$2" \
	-H unix:///run/docker.sock -H "unix://$1/docker.sock" >"$1/dockerd.log" 2>&1`

// rig is machines that are a swarm of Docker, and a machine beside them for clients and a registry.
type rig struct {
	*nodetest.Swarm
	tb               testing.TB
	outside, manager *nodetest.Node
	// machines are Docker's, and all has Skep's, too, if those are others.
	machines, all []*nodetest.Node
	// serving has the machines that the clients use.
	serving atomic.Pointer[[]*nodetest.Node]
	// dir has the programs docker and skep, and is where commands run.
	dir, registry string
	// boot is what each machine runs before dockerd.
	boot string
}

func newRig(tb testing.TB, names ...string) *rig {
	tb.Helper()
	return newBootedRig(tb, "", names...)
}

func newBootedRig(tb testing.TB, boot string, names ...string) *rig {
	tb.Helper()
	if _, test := tb.(*testing.T); test && !*enabled || os.Getenv("SKEP_DOCKERD_PATH") == "" {
		needs.Extra(tb, "needs -migrate and dockerd: run make test-migrate")
	}
	docker, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	must(tb, err)
	r := &rig{tb: tb, boot: boot, dir: tb.TempDir(), Swarm: nodetest.NewSwarm(tb, nodetest.Binary(tb), strings.TrimSpace(string(docker)))}
	must(tb, os.Symlink(nodetest.Binary(tb), filepath.Join(r.dir, "skep")))
	must(tb, os.Symlink(r.Docker, filepath.Join(r.dir, "docker")))
	r.outside = r.Add(tb, "outside", "")
	r.registry = r.outside.Addr.String() + ":5000"
	for _, name := range names {
		r.machines = append(r.machines, r.addMachine(name))
	}
	r.manager, r.all = r.machines[0], slices.Clone(r.machines)
	r.use(r.machines)
	r.eventually(r.manager, "docker swarm init --advertise-addr "+r.manager.Addr.String())
	token := r.run(r.manager, "docker swarm join-token -q worker")
	for _, n := range r.machines[1:] {
		r.eventually(n, fmt.Sprintf("docker swarm join --token %s %s:2377", token, r.manager.Addr))
	}
	return r
}

func (r *rig) use(machines []*nodetest.Node) { r.serving.Store(&machines) }

func (r *rig) servers() []*nodetest.Node { return *r.serving.Load() }

func (r *rig) addNode(name string) *nodetest.Node {
	n := r.Add(r.tb, name, "")
	file := strings.NewReplacer("  listen: 0.0.0.0:2377\n", "", `skep.sock"]`, `skep.sock", "unix:///run/skep.sock"]`).Replace(n.FileText())
	n.WriteFile(r.tb, file+fmt.Sprintf("registries: [{host: %q, insecure: true}]\n", r.registry))
	return n
}

func (r *rig) addMachine(name string) *nodetest.Node {
	n := r.addNode(name)
	if r.boot != "" {
		r.run(n, r.boot)
	}
	daemon := n.Command("/bin/sh", "-ec", runDockerd, "sh", n.Dir, r.registry, r.dir)
	must(r.tb, n.Do(daemon.Start))
	go func() { _ = daemon.Wait() }() // it ends with the machine
	r.eventually(n, "docker version")
	return n
}

// formSkep starts the nodes, and makes them a swarm by a command for the first.
func (r *rig) formSkep(init string) {
	r.tb.Helper()
	for _, n := range r.machines {
		n.Start(r.tb)
	}
	join := regexp.MustCompile(`skep swarm join --token .*`).FindString(r.run(r.manager, init))
	for _, n := range r.machines[1:] {
		r.run(n, join+" --listen-addr 0.0.0.0:2378")
	}
	r.eventually(r.manager, fmt.Sprintf(`[ "$(skep node ls | grep -c Ready)" = %d ]`, len(r.machines)))
}

// command returns a shell command that must be started by n.Do, where the sockets are the machine's.
func (r *rig) command(n *nodetest.Node, line string) *exec.Cmd {
	cmd := n.Command("/bin/sh", "-ec", `cd "$HOME"; `+line)
	cmd.Env = []string{"PATH=" + r.dir + ":" + os.Getenv("PATH"), "HOME=" + r.dir}
	return cmd
}

func (r *rig) try(n *nodetest.Node, line string) (string, error) {
	var out strings.Builder
	cmd := r.command(n, line)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := n.Do(cmd.Run)
	return strings.TrimSpace(out.String()), err
}

func (r *rig) run(n *nodetest.Node, line string) string {
	r.tb.Helper()
	began := time.Now()
	out, err := r.try(n, line)
	r.tb.Logf("%s# %s (%.1f s)\n%s", n.Name, line, time.Since(began).Seconds(), out)
	must(r.tb, err)
	return out
}

// refused runs a command on the manager that must fail with some texts.
func (r *rig) refused(line string, texts ...string) string {
	r.tb.Helper()
	out, err := r.try(r.manager, line)
	r.tb.Logf("%s# %s\n%s", r.manager.Name, line, out)
	if err == nil {
		r.tb.Fatalf("%s: want an error", line)
	}
	r.has(out, texts...)
	return out
}

func (r *rig) has(out string, texts ...string) {
	r.tb.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			r.tb.Fatalf("want %q in:\n%s", text, out)
		}
	}
}

func (r *rig) eventually(n *nodetest.Node, line string) {
	r.tb.Helper()
	var out string
	if !nodetest.Eventually(func() bool {
		var err error
		if out, err = r.try(n, line); err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err == nil
	}) {
		r.tb.Fatalf("%s# %s\n%s\n%s", n.Name, line, out, r.tasks())
	}
}

func (r *rig) tasks() string {
	out, _ := r.try(r.machines[0], `docker service ps --no-trunc $(docker service ls -q)`)
	own, _ := r.try(r.manager, `skep service ps --no-trunc $(skep service ls -q)`)
	return out + "\n" + own
}

// killedAt runs a command on the manager, and kills it when it prints a line that kill accepts.
func (r *rig) killedAt(line string, kill func(string) bool) (killed bool) {
	r.tb.Helper()
	cmd := r.command(r.manager, "exec "+line)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	must(r.tb, err)
	must(r.tb, r.manager.Do(cmd.Start))
	for lines := bufio.NewScanner(out); !killed && lines.Scan(); {
		r.tb.Log(time.Now().Format("15:04:05.0"), lines.Text())
		if killed = kill(lines.Text()); killed {
			_ = cmd.Process.Kill() // it may have ended
		}
	}
	if err = cmd.Wait(); err != nil && !killed || errs.Len() > 0 {
		r.tb.Fatalf("%s: %v\n%s\n%s", line, err, &errs, r.tasks())
	}
	return killed
}

// get returns a page of a machine's port.
func (r *rig) get(ctx context.Context, n *nodetest.Node, port int, path string) (string, error) {
	dial := func(_ context.Context, network, addr string) (c net.Conn, err error) {
		err = r.outside.DoInNetwork(func() (err error) {
			c, err = (&net.Dialer{Timeout: 200 * time.Millisecond}).DialContext(ctx, network, addr)
			return err
		})
		return c, err
	}
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get(fmt.Sprintf("http://%s:%d%s", n.Addr, port, path))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// repeat calls f again and again, with a pause, until stop is called or the test ends.
func repeat(tb testing.TB, pause time.Duration, f func(context.Context)) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(pause) {
			f(ctx)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	tb.Cleanup(stop)
	return stop
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
