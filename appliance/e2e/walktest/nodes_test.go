package walktest_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/walktest"
	"skep/store/needs"
)

var onNodes = (&walktest.Suite{Steps: 100, ProjectSteps: 100, Parallel: true, Machines: machinesOf, Walk: walkOnNodes}).Flags()

var (
	withSites    = flag.Bool("sites", true, "take the steps about sites, too")
	withUpgrades = flag.Bool("upgrades", true, "begin the walk of a seed with the previous release")
	// The default creates swarms below this version's format level, which the first upgraded leader raises.
	upgradeFrom = flag.String("from", nodetest.PreviousRelease, "the commit of the release that a walk upgrades")
)

func TestWalk_OnRealNodes(t *testing.T) {
	if onNodes.Seeds == "" && onNodes.ProjectSeeds == "" && onNodes.Scripts == "" {
		needs.Extra(t, "needs -seeds or -scripts: run make walk")
	}
	t.Parallel()
	onNodes.Run(t)
}

// machinesOf gives every third seed three managers.
func machinesOf(seed uint64) []string {
	if seed%3 == 0 {
		return []string{"m1", "m2", "m3", "w1"}
	}
	return []string{"m1", "w1", "w2"}
}

func walkOnNodes(t *testing.T, p walktest.Plan) *walktest.OracleError {
	t.Helper()
	p.Dir = t.TempDir()
	p.NoSites = !*withSites
	p.Poll = 150 * time.Millisecond
	isNewProject := p.Script.Project && p.Seed%2 == 1
	p.Script.WireGuard = p.Script.WireGuard || p.Steps > 0 && p.Seed%4 == 0 && !p.Script.Project
	p.Script.Rented = p.Script.Rented || p.Steps > 0 && p.Seed%2 == 1
	mayUpgrade := !isNewProject && !p.Script.WireGuard // the previous release has no WireGuard
	p.Script.Released = p.Script.Released || *withUpgrades && p.Steps > 0 && mayUpgrade
	w := newNodes(t, p.Dir, p.Script, !p.Script.Project)
	defer func() {
		for _, name := range p.Script.Machines {
			w.PowerOff(name) // the next try at a shorter script needs the processors
		}
	}()
	return walktest.Walk(t.Context(), w, p)
}

const visitTimeout = 3 * time.Second

// nodes is the world of real nodes.
type nodes struct {
	t      *testing.T
	binary string
	// outdated has the program of each machine that has the previous release.
	outdated map[string]string
	swarm    *nodetest.Swarm
	outside  *nodetest.Node
	clients  map[string]*http.Client
	// files has the archive of busybox, and the images of the disks.
	files string
	// blank has the machines whose disks lack busybox.
	blank map[string]bool
	// reports is a named pipe. Writers have it in a read-only mount, which no fault cuts off.
	reports int
}

func newNodes(t *testing.T, dir string, script walktest.Script, amongFaults bool) *nodes {
	t.Helper()
	w := &nodes{t: t, binary: nodetest.Binary(t), files: t.TempDir(), clients: map[string]*http.Client{}, blank: map[string]bool{}}
	w.swarm = nodetest.NewSwarm(t, w.binary, w.binary)
	w.swarm.SmallDisks = true
	if amongFaults { // the other walks are quicker with disks in memory
		w.swarm.Systemd = true
		w.swarm.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 1 << 30} }
	}
	w.swarm.Public = script.WireGuard
	if script.Rented {
		w.swarm.Rent(t, nodetest.Rental{Ufw: true, Late: true})
	}
	nodetest.BusyboxArchive(t, filepath.Join(w.files, "busybox.tar"))
	pipe := filepath.Join(dir, "reports")
	w.must(unix.Mkfifo(pipe, 0o600))
	fd, err := unix.Open(pipe, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	w.must(err)
	w.reports = fd
	t.Cleanup(func() { _ = unix.Close(fd) })
	w.outdated = map[string]string{}
	for _, name := range script.Machines {
		var home *nodetest.Router
		if script.WireGuard && name == script.Machines[len(script.Machines)-1] {
			home = w.swarm.AddRouter(t, name, true) // with the machine's name, so that partitions cut its port
		}
		n := w.swarm.AddBehind(t, name, "", home)
		if script.Released {
			w.outdated[name] = nodetest.Released(t, *upgradeFrom)
			n.SetBinary(w.outdated[name])
		}
		n.WriteFile(t, strings.Replace(n.FileText(), "level: debug", "level: info", 1))
		if script.Rented {
			n.UsePrivateCard(t)
			n.Shell(t, "ufw route allow in on eth0") // for the visitors of published ports
		}
		w.clients[name] = n.API()
		t.Cleanup(w.clients[name].CloseIdleConnections)
		w.blank[name] = true
		w.Start(name)
	}
	w.outside = w.swarm.Add(t, "outside", "")
	return w
}

func (w *nodes) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *nodes) node(name string) *nodetest.Node { return w.swarm.Node(w.t, name) }

func (w *nodes) Run(ctx context.Context, machine string, args ...string) (string, error) {
	return w.runClient(ctx, cmp.Or(w.outdated[machine], w.binary), machine, args)
}

func (w *nodes) Docker(ctx context.Context, machine string, args ...string) (string, error) {
	docker, err := exec.CommandContext(ctx, "../../../packaging/scripts/docker-cli").Output()
	w.must(err)
	return w.runClient(ctx, strings.TrimSpace(string(docker)), machine, args)
}

func (w *nodes) runClient(ctx context.Context, client, machine string, args []string) (string, error) {
	n := w.node(machine)
	cmd := exec.CommandContext(ctx, client, args...)
	cmd.Env = append(os.Environ(), "DOCKER_HOST="+n.Host(), "DOCKER_CONFIG="+n.Path("client"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (w *nodes) RunOutside(ctx context.Context, stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, w.binary, args...)
	cmd.Env = []string{"DOCKER_CONFIG=" + w.outside.Path("client")}
	cmd.Stdin = strings.NewReader(stdin)
	var out []byte
	err := w.outside.DoInNetwork(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	return string(out), err
}

func (w *nodes) Mount(machine, dir, at string) {
	w.must(w.node(machine).Do(func() error { return unix.Mount(dir, at, "", unix.MS_BIND, "") }))
}

// inFolder gives the command a mount namespace of its own, and none of the test's variables: they would
// take the place of those in .env.
func (w *nodes) inFolder(ctx context.Context, program string, c walktest.Command) *exec.Cmd {
	n := w.node(c.Machine)
	const enter = `mount --bind "$1" "$2" && cd "$2" && shift 2 && exec "$@"`
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "sh", "-c", enter, "sh", c.Dir, c.At, program)
	cmd.Args = append(cmd.Args, c.Args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + w.files, "DOCKER_HOST=" + n.Host(), "DOCKER_CONFIG=" + n.Path("client")}
	cmd.Stdin = strings.NewReader(c.Input)
	return cmd
}

func (w *nodes) Type(ctx context.Context, c walktest.Command) (string, int) {
	cmd := w.inFolder(ctx, cmp.Or(w.outdated[c.Machine], w.binary), c)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return err.Error(), -1
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// Visit comes from a machine that is no node, with a new connection each time.
func (w *nodes) Visit(machine string, port int, host, path string) (string, error) {
	from := w.outside.DoInNetwork
	if home := w.node(machine).Router; home != nil {
		from = home.Do
	}
	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = from(func() (failed error) {
			conn, failed = (&net.Dialer{Timeout: visitTimeout}).DialContext(ctx, network, addr)
			return failed
		})
		return conn, err
	}
	client := http.Client{Timeout: visitTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, fmt.Sprintf("http://%s:%d%s", w.node(machine).Addr, port, path), nil)
	w.must(err)
	req.Host = host
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(page), err
}

func (w *nodes) API(machine string) *http.Client { return w.clients[machine] }

// Reports reads whole lines, because each is one write, and the buffer is as large as the pipe.
func (w *nodes) Reports() []string {
	buffer := make([]byte, 64<<10)
	n, _ := unix.Read(w.reports, buffer) // it fails if the pipe is empty
	return strings.FieldsFunc(string(buffer[:max(n, 0)]), func(r rune) bool { return r == '\n' })
}

// Start does not wait for the node's health: a manager may lack its quorum.
func (w *nodes) Start(machine string) {
	n := w.node(machine)
	if n.Running() {
		return
	}
	n.Launch(w.t)
	if !nodetest.Eventually(func() bool {
		resp, err := w.API(machine).Get("http://skep/_ping")
		return err == nil && resp.Body.Close() == nil
	}) {
		w.t.Fatalf("node %s does not start", machine)
	}
	if w.blank[machine] {
		n.CLI(w.t, w.binary).Run("load", "--quiet", "--input", filepath.Join(w.files, "busybox.tar"))
		w.blank[machine] = false
	}
}

func (w *nodes) Upgrade(machine string) {
	n := w.node(machine)
	delete(w.outdated, machine)
	n.SetBinary(w.binary)
	if n.Running() {
		n.Stop(w.t)
		w.Start(machine)
	}
}

// SetAdminTLS keeps the machine's own socket, which the test needs.
func (w *nodes) SetAdminTLS(machine, section string) {
	n := w.node(machine)
	before, _, _ := strings.Cut(n.FileText(), "\nadmin:")
	_, keys, _ := strings.Cut(section, "\n  tls:")
	n.WriteFile(w.t, before+"\nadmin:\n  listen: ['unix://{{dir}}/skep.sock', 'tcp://:2376']\n  tls:"+keys)
	n.Stop(w.t)
	w.Start(machine)
}

func (w *nodes) Address(machine string) string { return w.node(machine).Addr.String() }

func (w *nodes) Kill(machine string) { w.node(machine).Kill(w.t) }

func (w *nodes) PowerOff(machine string) { w.node(machine).PowerOff(w.t) }

func (w *nodes) ShutDown(machine, target string) { w.node(machine).ShutDown(w.t, target) }

func (w *nodes) KillDisk(machine string) (revive func()) {
	n := w.node(machine)
	n.FailDisk(w.t)
	return func() { n.RepairDisk(w.t) }
}

func (w *nodes) PauseDisk(machine string) (resume func()) { return w.node(machine).PauseDisk(w.t) }

// StallBackups takes leases on the repository's snapshots, among which a backup looks for its parent.
// The kernel then lets each open wait, by default for 45 seconds.
func (w *nodes) StallBackups(repository string) (resume func()) {
	paths, _ := filepath.Glob(filepath.Join(repository, "snapshots", "*"))
	var files []*os.File
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			continue // a node has just removed it
		}
		files = append(files, f)
		nodetest.Eventually(func() bool { // a node may have it open
			_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
			return err == nil
		})
		w.must(err)
	}
	return func() {
		for _, f := range files {
			w.must(f.Close())
		}
	}
}

func (w *nodes) Isolate(machines []string) {
	w.swarm.Heal(w.t)
	for _, name := range machines {
		w.swarm.Partition(w.t, []string{name})
	}
}

func (w *nodes) Volumes(machine string) string { return w.node(machine).Path("data", "volumes") }

func (w *nodes) Fill(machine string, full bool) {
	if full {
		w.node(machine).Fill(w.t)
	} else {
		w.node(machine).Unfill(w.t)
	}
}

// BreakDisk puts a read-only mount over the volumes. Containers that run keep their own. Its mend
// makes that mount writable: to remove it would be another fault, a disk that is gone.
func (w *nodes) BreakDisk(machine string, broken bool) {
	dir := w.Volumes(machine)
	w.must(w.node(machine).Do(func() error {
		if !broken {
			return unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND, "")
		}
		return errors.Join(unix.Mount(dir, dir, "", unix.MS_BIND, ""), unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	}))
}

// AttachDisk takes a folder of the test. A node does not wait for a disk that is in memory.
func (w *nodes) AttachDisk(machine string) {
	disk, err := os.MkdirTemp("/var/tmp", "skep-walk") // /tmp may be in memory
	w.must(err)
	w.t.Cleanup(func() { _ = os.RemoveAll(disk) })
	n := w.node(machine)
	n.Freeze(w.t)
	defer n.Thaw(w.t)
	w.copy(w.Volumes(machine), disk)
	w.Mount(machine, disk, w.Volumes(machine))
	w.BreakDisk(machine, true)
}

func (w *nodes) SaveDisk(machine string) {
	n, image := w.node(machine), filepath.Join(w.files, machine)
	w.must(os.RemoveAll(image))
	if n.Powered() {
		n.Freeze(w.t)
		defer n.Thaw(w.t)
	}
	w.copy(n.Path("data"), image)
}

func (w *nodes) RestoreDisk(machine string) {
	w.erase(machine)
	w.copy(filepath.Join(w.files, machine), w.node(machine).Path("data"))
}

func (w *nodes) ReplaceDisk(machine string) {
	w.erase(machine)
	w.blank[machine] = true
}

func (w *nodes) erase(machine string) {
	disk := w.node(machine).Path("data")
	entries, err := os.ReadDir(disk)
	w.must(err)
	for _, e := range entries {
		w.must(os.RemoveAll(filepath.Join(disk, e.Name())))
	}
}

func (w *nodes) copy(from, to string) {
	if out, err := exec.Command("cp", "--archive", "--no-target-directory", from, to).CombinedOutput(); err != nil {
		w.t.Fatalf("copy a disk: %v\n%s", err, out)
	}
}
