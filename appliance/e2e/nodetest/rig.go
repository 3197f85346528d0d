package nodetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// ready bounds how long a node may take to answer /skep/health.
const ready = 30 * time.Second

// Binary returns the path of the binary under test: $SKEP_BINARY, or else one that it builds
// into bin. The build is quick if nothing has changed.
func Binary(tb testing.TB) string {
	tb.Helper()
	if path := os.Getenv("SKEP_BINARY"); path != "" {
		return path
	}
	if needs.Quick() {
		needs.Missing(tb, "needs SKEP_BINARY, from make build")
	}
	needs.Libseccomp(tb)
	path, err := built()
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

var built = sync.OnceValues(func() (string, error) {
	top, err := needs.Top()
	if err != nil {
		return "", err
	}
	tags, err := needs.BuildTags()
	if err != nil {
		return "", err
	}
	// Each tested package builds its own binary, because packages are tested in parallel.
	path := filepath.Join(top, "bin", "tested", filepath.Base(os.Args[0]), "skep")
	cmd := exec.Command("go", "build", "-trimpath", "-tags", tags,
		"-ldflags", "-s -w -linkmode external -extldflags -static", "-o", path, "skep")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build skep: %w\n%s", err, out)
	}
	return path, nil
})

// Node is one node of a test.
type Node struct {
	Name string
	// Dir holds the node file, the data directory and the socket.
	Dir string
	// Addr is the address at which other nodes of the swarm reach it.
	Addr netip.Addr
	// Router is set if the machine is behind one. Then only its neighbours reach Addr.
	Router *Router
	binary string
	file   string         // the text of the node file, with its placeholders
	ns     netns.NsHandle // not open while its machine has no power
	cmd    *exec.Cmd
	ended  chan error
	log    *os.File
	// Only in a Swarm; machine is nil while it has no power.
	swarm    *Swarm
	number   int
	machine  *machine
	ahead    time.Duration // of its clock
	rental   *Rental       // nil unless the machine is rented
	stranger bool
	hardware Hardware
	device   string // of its disk, if the hardware has one
}

// New creates a node with a network namespace of its own and does not start it. file is the
// text of its node file; {{dir}} in it stands for Dir.
func New(tb testing.TB, binary, name, file string) *Node {
	tb.Helper()
	ns, err := newNamespace()
	if err != nil {
		tb.Fatal(err)
	}
	return newNode(tb, ns, binary, name, file)
}

// Beside creates another node in n's network namespace.
func (n *Node) Beside(tb testing.TB, name, file string) *Node {
	tb.Helper()
	fd, err := unix.Dup(int(n.ns))
	if err != nil {
		tb.Fatal(err)
	}
	return newNode(tb, netns.NsHandle(fd), n.binary, name, file)
}

func newNode(tb testing.TB, ns netns.NsHandle, binary, name, file string) *Node {
	tb.Helper()
	needs.Containers(tb)
	n := &Node{Name: name, binary: binary, ns: ns}
	n.prepare(tb, file)
	return n
}

// prepare creates the node's directory. It is removed when the test ends.
func (n *Node) prepare(tb testing.TB, file string) {
	tb.Helper()
	// TempDir would remove the files of a mount that could not be unmounted.
	dir, err := os.MkdirTemp("", "skep-"+n.Name+"-") //nolint:usetesting // as above
	if err != nil {
		tb.Fatal(err)
	}
	n.Dir = dir
	tb.Cleanup(func() { n.destroy(tb) })
	n.WriteFile(tb, file)
	if n.log, err = os.Create(filepath.Join(dir, "log")); err != nil {
		tb.Fatal(err)
	}
}

// WriteFile replaces the node file. {{dir}} in it stands for Dir; in a [Swarm]
// {{name}} and {{addr}} stand for the node's own and {{managers}} for the
// addresses of the other nodes that are named like managers, with an m.
func (n *Node) WriteFile(tb testing.TB, text string) {
	tb.Helper()
	n.file = text
	words := []string{"{{dir}}", n.Dir}
	if n.swarm != nil {
		words = append(words, "{{name}}", n.Name, "{{addr}}", n.Addr.String(), "{{managers}}", n.swarm.managers(n))
	}
	text = strings.NewReplacer(words...).Replace(text)
	if err := os.WriteFile(n.Path("swarm.yaml"), []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// Path is a path below Dir.
func (n *Node) Path(elem ...string) string {
	return filepath.Join(append([]string{n.Dir}, elem...)...)
}

// Host is what DOCKER_HOST is set to.
func (n *Node) Host() string { return "unix://" + n.Path("skep.sock") }

// Start starts the node and waits until it is ready.
func (n *Node) Start(tb testing.TB) {
	tb.Helper()
	n.Launch(tb)
	n.AwaitReady(tb)
}

// Launch starts the node's process.
func (n *Node) Launch(tb testing.TB) {
	tb.Helper()
	late := !n.Powered() && n.rental != nil && n.rental.Late
	if n.swarm != nil {
		n.PowerOn(tb)
	}
	if late {
		n.DropAddress(tb)
	}
	n.launch(tb, n.Program(tb), "boot", "--config", n.Path("swarm.yaml"))
	if late {
		n.awaitSocket(tb)
		n.RestoreAddress(tb)
	}
}

func (n *Node) launch(tb testing.TB, program string, args ...string) {
	tb.Helper()
	cmd := n.Command(program, args...)
	cmd.Stdout, cmd.Stderr = n.log, n.log
	cmd.Env = append(os.Environ(), "GOTRACEBACK=all", n.RaceSetting())
	cmd.Env = append(cmd.Env, n.unitEnvironment(tb)...)
	if err := n.Do(cmd.Start); err != nil {
		tb.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	n.cmd, n.ended = cmd, ended
}

// Command returns a command that [Node.Do] can start as a process of the node. The test must
// wait for it: a machine does not end before its last process is reaped.
func (n *Node) Command(program string, args ...string) *exec.Cmd {
	if n.machine != nil {
		return n.machine.command(program, args...)
	}
	return exec.Command(program, args...)
}

// AwaitReady waits until the node answers that it is healthy.
func (n *Node) AwaitReady(tb testing.TB) {
	tb.Helper()
	client := n.API()
	defer client.CloseIdleConnections()
	for end := time.Now().Add(ready); ; time.Sleep(10 * time.Millisecond) {
		if resp, err := client.Get("http://skep/skep/health"); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case err := <-n.ended:
			n.ended <- err
			tb.Fatalf("node %s ended: %v\n%s", n.Name, err, n.Log())
		default:
		}
		if time.Now().After(end) {
			tb.Fatalf("node %s is not ready\n%s", n.Name, n.Log())
		}
	}
}

// API returns an HTTP client that connects to the node's socket, for any host in the URL.
func (n *Node) API() *http.Client {
	return &http.Client{Transport: &http.Transport{
		MaxIdleConnsPerHost: 64,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", n.Path("skep.sock"))
		},
	}}
}

// Client is an HTTP client inside the node's network namespace.
func (n *Node) Client() *http.Client {
	return &http.Client{
		Timeout: 10 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, addr string) (c net.Conn, err error) {
				err = n.Do(func() (err error) {
					c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
					return err
				})
				return c, err
			},
		},
	}
}

// PID is the node's process.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// Running reports whether the test has started the node and not stopped it since.
func (n *Node) Running() bool { return n.cmd != nil }

// Kill kills the node and waits for its end. Its containers run on.
func (n *Node) Kill(tb testing.TB) {
	tb.Helper()
	if err := n.cmd.Process.Kill(); err != nil {
		tb.Fatal(err)
	}
	tb.Logf("node %s: %v", n.Name, <-n.ended)
	n.cmd = nil
}

// Stop stops the node by SIGTERM and waits for its end. Its containers run on.
func (n *Node) Stop(tb testing.TB) {
	tb.Helper()
	n.stopWithin(tb, ready)
}

func (n *Node) stopWithin(tb testing.TB, limit time.Duration) {
	tb.Helper()
	if err := n.cmd.Process.Signal(unix.SIGTERM); err != nil {
		tb.Fatal(err)
	}
	select {
	case err := <-n.ended:
		n.cmd = nil
		if err != nil {
			tb.Fatalf("node %s: %v\n%s", n.Name, err, n.Log())
		}
	case <-time.After(limit):
		tb.Fatalf("node %s does not stop\n%s", n.Name, n.Log())
	}
}

// Log returns the node's log.
func (n *Node) Log() string {
	text, _ := os.ReadFile(n.Path("log"))
	return string(text)
}

// Do runs f on a thread that is in the node's network namespace or, in a
// [Swarm], in all of its machine's.
func (n *Node) Do(f func() error) error {
	if n.machine == nil {
		return inside(n.ns, f)
	}
	return locked(func() error {
		if err := n.machine.enter(); err != nil {
			return err
		}
		return f()
	})
}

// Processes returns the processes that the node started and that still run: those whose
// executable is in its data directory.
func (n *Node) Processes() []int {
	var pids []int
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		exe, err := os.Readlink(filepath.Join("/proc", e.Name(), "exe"))
		if err == nil && strings.HasPrefix(exe, n.Path("data")+"/") {
			pids = append(pids, pid)
		}
	}
	return pids
}

// RuntimeProgram waits until the node has installed the program that starts containers, which it
// does after it is ready, and returns its path.
func (n *Node) RuntimeProgram(tb testing.TB) string {
	tb.Helper()
	var found []string
	if !Eventually(func() bool {
		found, _ = filepath.Glob(n.Path("data", "bin", "*", "skep"))
		return len(found) == 1
	}) {
		tb.Fatalf("the node installed %v", found)
	}
	return found[0]
}

// Mounts are the mount points below the node's directory, innermost last.
func (n *Node) Mounts() []string {
	mounts := mountinfo.GetMounts
	if n.machine != nil {
		mounts = n.machine.mounts
	}
	infos, err := mounts(mountinfo.PrefixFilter(n.Dir))
	if err != nil {
		return []string{err.Error()}
	}
	var points []string
	for _, m := range infos {
		points = append(points, m.Mountpoint)
	}
	return points
}

func (n *Node) destroy(tb testing.TB) {
	tb.Helper()
	if n.swarm != nil {
		if err := n.cutPower(); err != nil {
			tb.Errorf("node %s: %v", n.Name, err)
		}
	}
	if n.cmd != nil {
		_ = n.cmd.Process.Kill()
		tb.Logf("node %s: %v", n.Name, <-n.ended)
	}
	if tb.Failed() {
		tb.Logf("log of node %s:\n%s", n.Name, n.Log())
	}
	if n.ns > 0 && isDir(n.Path("data")) {
		reset := n.Command(n.binary, "reset", "--force", "--config", n.Path("swarm.yaml"))
		reset.Env = append(os.Environ(), n.RaceSetting())
		var out []byte
		if err := n.Do(func() (err error) {
			out, err = reset.CombinedOutput()
			return err
		}); err != nil {
			tb.Errorf("reset node %s: %v\n%s", n.Name, err, out)
			n.sweep()
		}
	}
	n.checkRaces(tb)
	if n.ns > 0 {
		_ = n.ns.Close()
	}
	if n.log != nil {
		n.log.Close()
	}
	if err := os.RemoveAll(n.Dir); err != nil {
		tb.Errorf("remove %s: %v", n.Dir, err)
	}
}

// sweep kills the processes and removes the mounts that a failed reset has left.
func (n *Node) sweep() {
	files, _ := filepath.Glob(n.Path("data", "run", "containers", "*", "pid"))
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && pid > 1 {
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
	for _, pid := range n.Processes() {
		_ = unix.Kill(pid, unix.SIGKILL)
	}
	for _, point := range slices.Backward(n.Mounts()) {
		_ = unix.Unmount(point, unix.MNT_DETACH)
	}
}

func isDir(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.IsDir()
}

// newNamespace creates a network namespace and sets its loopback up.
func newNamespace() (ns netns.NsHandle, err error) {
	err = locked(func() (err error) {
		if ns, err = netns.New(); err != nil {
			return fmt.Errorf("network namespace: %w", err)
		}
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return netlink.LinkSetUp(lo)
	})
	return ns, err
}

// inside runs f on a thread in a network namespace. It returns an error, and does not run f,
// if that is the test's own namespace: a test must never change the machine's own network.
func inside(ns netns.NsHandle, f func() error) error {
	return locked(func() error {
		own, err := netns.Get()
		if err != nil {
			return err
		}
		defer own.Close()
		if own.Equal(ns) {
			return errors.New("that is the test's own network namespace")
		}
		if err := netns.Set(ns); err != nil {
			return err
		}
		return f()
	})
}

// locked runs f on a thread that ends afterwards, so that no other goroutine gets it.
func locked(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// Eventually reports whether f returned true within [Timeout].
func Eventually(f func() bool) bool {
	for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if f() {
			return true
		}
	}
	return false
}

// Settle waits until the node is ready, and returns "", or until it has failed, and returns
// the reason: the node ended, or its health check fails with a text that contains cause.
func (n *Node) Settle(tb testing.TB, cause string) (reason string) {
	tb.Helper()
	client := n.API()
	defer client.CloseIdleConnections()
	var last string
	for end := time.Now().Add(ready); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		select {
		case err := <-n.ended:
			n.cmd = nil
			return fmt.Sprintf("ended: %v", err)
		default:
		}
		resp, err := client.Get("http://skep/skep/health")
		if err != nil {
			continue
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			return ""
		}
		if err == nil && strings.Contains(string(text), cause) {
			return string(text)
		}
		last = string(text)
	}
	n.Kill(tb)
	tb.Fatalf("node %s is neither ready nor says why, but %q\n%s", n.Name, last, n.Log())
	return ""
}

// Timeout is how long a test waits for a condition. It only ends a test that fails, and leaves room for a machine
// that runs at a fraction of its speed for minutes, as a shared one can.
const Timeout = 3 * time.Minute

// FileText returns the text of the node file, with its placeholders.
func (n *Node) FileText() string { return n.file }

// DoInNetwork is [Node.Do] in the node's network namespace alone.
func (n *Node) DoInNetwork(f func() error) error { return inside(n.ns, f) }
