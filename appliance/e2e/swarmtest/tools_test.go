package swarmtest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// agentStack has the mounts and the network with which Portainer's agent and Dozzle are deployed. Its
// task writes a line that is longer than a frame of the log.
const agentStack = `
version: "3.2"
services:
  agent:
    image: busybox
    command: [sh, -c, "head -c 40000 /dev/zero | tr '\\0' x; echo; exec sleep 1000"]
    stop_grace_period: 0s
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "/var/lib/docker/volumes:/var/lib/docker/volumes", "%s:/skep:ro"]
    networks: [agents]
    deploy: {mode: global}
networks:
  agents: {driver: overlay, attachable: true}
`

// toolSwarm is a swarm whose machines have a /var/lib of their own, and so no Docker.
type toolSwarm struct {
	*nodetest.Swarm
	t *testing.T
}

func newToolSwarm(t *testing.T, names ...string) toolSwarm {
	t.Helper()
	if os.Getenv("SKEP_TEST_ALL") != "extra" {
		needs.Extra(t, "make test-tools runs it")
	}
	t.Parallel()
	s := toolSwarm{Swarm: nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t)), t: t}
	s.Form(t, names...)
	for _, name := range names {
		s.shell(name, "mount -t tmpfs tmpfs /var/lib")
	}
	s.docker(names[0]).LoadBusybox()
	return s
}

func (s toolSwarm) docker(node string) *nodetest.CLI { return s.Node(s.t, node).CLI(s.t, s.Docker) }

// shell runs a line in a machine. The lines mount and remove files, so it first makes sure that it is there.
func (s toolSwarm) shell(node, line string) {
	s.t.Helper()
	n := s.Node(s.t, node)
	own := granted(os.Readlink("/proc/thread-self/ns/mnt"))(s.t)
	cmd := n.Command("/bin/sh", "-ec", `test "$(readlink /proc/self/ns/mnt)" != "$1"; `+line, "sh", own)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := n.Do(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		s.t.Fatalf("%s on %s: %v\n%s", line, node, err, &out)
	}
}

// await returns what a command prints, once that matches a pattern.
func (s toolSwarm) await(node, line, pattern string) (out string) {
	s.t.Helper()
	docker, want := s.docker(node), regexp.MustCompile(pattern)
	if !nodetest.Eventually(func() bool {
		out, _ = docker.Try(strings.Fields(line)...)
		return want.MatchString(out)
	}) {
		s.t.Fatalf("docker %s on %s prints %.300q, want %s", line, node, out, pattern)
	}
	return strings.TrimSpace(out)
}

func (s toolSwarm) run(node, line, want string) {
	s.t.Helper()
	if out := s.docker(node).Run(strings.Fields(line)...); !strings.Contains(out, want) {
		s.t.Errorf("docker %s on %s prints %q, want %q", line, node, out, want)
	}
}

func (s toolSwarm) refused(line, want string) {
	s.t.Helper()
	const node = "m1"
	if out, err := s.docker(node).Try(strings.Fields(line)...); err == nil || !strings.Contains(out, want) {
		s.t.Errorf("docker %s on %s: %v, %q; want a refusal with %q", line, node, err, out, want)
	}
}

func (s toolSwarm) stackFile(text string) string {
	dir := workDir{T: s.t, path: s.t.TempDir()}
	dir.write("stack.yml", text)
	return filepath.Join(dir.path, "stack.yml")
}

// granted returns the result of a request that must succeed.
func granted[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

// Portainer's agent and Dozzle run on every node, and each asks only its own.
func TestTools_AgentsGetTheirAnswersOnEveryNode(t *testing.T) {
	s := newToolSwarm(t, "m1", "w1", "w2")
	s.docker("m1").Run("stack", "deploy", "-c", s.stackFile(fmt.Sprintf(agentStack, nodeBinary(t))), "tools")
	for _, name := range []string{"m1", "w1", "w2"} {
		id := s.await(name, "ps -q --no-trunc", `^[0-9a-f]{64}\n$`)
		engine := s.Node(t, name).Engine(t)
		s.run(name, "exec "+id+" /skep -H unix:///var/run/docker.sock info -f {{.Name}}", name)
		s.await(name, "exec "+id+" nslookup -type=a tasks.tools_agent", `(?s)(Address: 10\.[\d.]+\n.*){3}`)
		findsItself(t, engine, id)
		opensConsole(t, engine, id)
		readsLongLine(t, engine, id)

		// The volume browser joins the volume's name to Docker's path.
		s.run(name, "run --rm -v notes:/n busybox cp /etc/hostname /n/first", "")
		s.run(name, "exec "+id+" mv /var/lib/docker/volumes/notes/_data/first /var/lib/docker/volumes/notes/_data/second", "")
		s.run(name, "run --rm -v notes:/n busybox ls /n", "second")
		s.shell(name, "test ! -e /var/lib/docker; test ! -e /run/docker.sock")
	}
	for _, mode := range []string{"bridge", "host", "tools_agents"} {
		s.run("w1", "run -d --stop-timeout 0 --name on-"+mode+" --network "+mode+" -v /var/lib/docker/volumes:/v busybox sleep 1000", "")
		recreates(t, s.Node(t, "w1").Engine(t), "on-"+mode)
		s.run("w1", "exec on-"+mode+" ls /v/notes/_data", "second")
	}
	s.Node(t, "m1").AwaitWell(t)
}

// findsItself does what Portainer's agent does to learn its address and its service: it inspects the
// container of its host name, and takes the first network of the swarm that is not the ingress network.
func findsItself(t *testing.T, engine *client.Client, id string) {
	t.Helper()
	self := granted(engine.ContainerInspect(t.Context(), id[:12], client.ContainerInspectOptions{}))(t).Container
	if self.Config.Hostname != id[:12] || self.Config.Labels["com.docker.swarm.service.name"] != "tools_agent" {
		t.Errorf("the agent is %s, with the labels %v", self.Config.Hostname, self.Config.Labels)
	}
	for _, endpoint := range self.NetworkSettings.Networks {
		n := granted(engine.NetworkInspect(t.Context(), endpoint.NetworkID, client.NetworkInspectOptions{}))(t).Network
		if n.Scope == "swarm" && !n.Ingress && endpoint.IPAddress.IsValid() {
			return
		}
	}
	t.Errorf("the agent finds no address in %v", self.NetworkSettings.Networks)
}

// opensConsole runs a command on a terminal. Portainer refuses an exec whose ID is not hexadecimal.
func opensConsole(t *testing.T, engine *client.Client, id string) {
	t.Helper()
	made := granted(engine.ExecCreate(t.Context(), id, client.ExecCreateOptions{TTY: true, AttachStdin: true, AttachStdout: true, Cmd: []string{"sh"}}))(t)
	if !regexp.MustCompile(`^[0-9a-f]{64}$`).MatchString(made.ID) {
		t.Errorf("the exec's ID is %s", made.ID)
	}
	console := granted(engine.ExecAttach(t.Context(), made.ID, client.ExecAttachOptions{TTY: true}))(t)
	defer console.Close()
	granted(engine.ExecResize(t.Context(), made.ID, client.ExecResizeOptions{Height: 31, Width: 97}))(t)
	granted(io.WriteString(console.Conn, "stty size; exit\n"))(t)
	if out := granted(io.ReadAll(console.Reader))(t); !bytes.Contains(out, []byte("31 97")) {
		t.Errorf("the console shows %q", out)
	}
}

// frames collects the frames of a log.
type frames []string

func (f *frames) Write(p []byte) (int, error) {
	*f = append(*f, string(p))
	return len(p), nil
}

// readsLongLine joins a line as Dozzle does: it cuts the time from the start of every frame.
func readsLongLine(t *testing.T, engine *client.Client, id string) {
	t.Helper()
	log := granted(engine.ContainerLogs(t.Context(), id, client.ContainerLogsOptions{ShowStdout: true, Timestamps: true}))(t)
	defer log.Close()
	var all frames
	granted(stdcopy.StdCopy(&all, io.Discard, log))(t)
	length := 0
	for _, frame := range all {
		_, text, _ := strings.Cut(frame, "Z ")
		length += strings.Count(text, "x")
	}
	if length != 40000 {
		t.Errorf("%d frames have %d bytes of the line", len(all), length)
	}
}

// recreates takes the steps of Portainer's Recreate. The new container is made from the old one's inspection.
func recreates(t *testing.T, engine *client.Client, name string) {
	t.Helper()
	ctx := t.Context()
	old := granted(engine.ContainerInspect(ctx, name, client.ContainerInspectOptions{}))(t).Container
	granted(engine.ContainerStop(ctx, old.ID, client.ContainerStopOptions{}))(t)
	granted(engine.ContainerRename(ctx, old.ID, client.ContainerRenameOptions{NewName: old.Name + "-old"}))(t)
	for _, endpoint := range old.NetworkSettings.Networks {
		granted(engine.NetworkDisconnect(ctx, endpoint.NetworkID, client.NetworkDisconnectOptions{Container: old.ID, Force: true}))(t)
	}
	made := granted(engine.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name: old.Name, Config: old.Config, HostConfig: old.HostConfig,
		NetworkingConfig: &network.NetworkingConfig{EndpointsConfig: old.NetworkSettings.Networks},
	}))(t)
	granted(engine.ContainerStart(ctx, made.ID, client.ContainerStartOptions{}))(t)
	granted(engine.ContainerRemove(ctx, old.ID, client.ContainerRemoveOptions{}))(t)
	if now := granted(engine.ContainerInspect(ctx, name, client.ContainerInspectOptions{}))(t).Container; now.State.Status != container.StateRunning {
		t.Errorf("%s is %s", name, now.State.Status)
	}
}

func TestTools_GetNoEmptyFolderInPlaceOfDockersFiles(t *testing.T) {
	s := newToolSwarm(t, "m1", "w1")
	const logs = "/var/lib/docker/containers"
	const ship = "service create -d --name ship --stop-grace-period 0s --constraint node.role==worker --mount type=bind,ro,dst=/l,src=" + logs + " busybox sleep 1000"
	s.refused("run --rm -v "+logs+":/l:ro busybox true", "docker.sock")
	s.refused("run --rm -v /:/rootfs:ro -v /var/lib/docker/:/var/lib/docker:ro busybox true", "cAdvisor")
	s.refused("run --rm --mount type=bind,src=/var/lib/docker/volumes/pg/_data,dst=/d busybox true", "pg:/data")
	s.refused(ship, "cannot mount "+logs)
	file := s.stackFile("services: {ship: {image: busybox, restart: always, volumes: ['" + logs + ":/l:ro']}}")
	s.refused("stack deploy -c "+file+" s", "cannot mount "+logs)
	s.shell("m1", "! "+nodeBinary(t)+" -H "+s.Node(t, "m1").Host()+" stack deploy -c "+file+" s; test ! -e /var/lib/docker")
	s.run("m1", "run --rm -v pg:/d busybox touch /d/table", "")
	s.run("m1", "run --rm -v /var/lib/docker/volumes/pg/_data:/d:ro busybox ls /d", "table")

	// Beside Docker, the paths are Docker's.
	s.shell("w1", "mkdir -p /var/lib/docker/network/files "+logs+"/abc; touch /run/docker.pid /var/lib/docker/network/files/local-kv.db")
	s.run("m1", ship, "")
	first := s.await("w1", "ps -q", `^\w+\n$`)
	s.run("w1", "exec "+first+" ls /l", "abc")
	s.Node(t, "m1").AwaitWell(t)

	// A stored service may mount an empty folder in place of Docker's, as this one does now.
	s.shell("w1", "rm -r /run/docker.pid /var/lib/docker/network "+logs+"/abc")
	s.run("m1", "service update -d --env-add NEW=1 ship", "")
	s.await("m1", "exec ship.1 env", "NEW=1")
	s.Node(t, "m1").AwaitNamed(t, "service ship mounts "+logs)
	s.run("m1", "service update -d --mount-rm /l ship", "")
	s.Node(t, "m1").AwaitWell(t)
}
