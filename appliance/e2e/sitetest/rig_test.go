// Package sitetest tests and measures the HTTP proxy on real nodes, with Pebble as the authority. Its long
// tests run only with the flag -sites, which make test-sites sets.
package sitetest

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/manager/certificates/pebbletest"
	"skep/store/needs"
)

var long = flag.Bool("sites", false, "run the long tests of sites on real nodes")

// rig is a swarm, and a machine beside it for its clients, its DNS server and its authority.
type rig struct {
	*nodetest.Swarm
	tb      testing.TB
	binary  string
	outside *nodetest.Node
	pebble  *pebbletest.Pebble
	roots   *x509.CertPool
	// manager is the node that gets the commands.
	manager *nodetest.Node
}

// newRig starts an authority whose certificates last for lifetime; 0 means its default.
func newRig(tb testing.TB, lifetime time.Duration) *rig {
	tb.Helper()
	return newRigWith(tb, pebbletest.Config{Lifetime: lifetime})
}

func newRigWith(tb testing.TB, authority pebbletest.Config) *rig {
	tb.Helper()
	r := newEmptyRig(tb)
	r.addOutside(authority)
	return r
}

func newEmptyRig(tb testing.TB) *rig {
	tb.Helper()
	needs.Root(tb)
	needs.Long(tb)
	docker, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	must(tb, err)
	r := &rig{tb: tb, binary: nodetest.Binary(tb), roots: x509.NewCertPool()}
	r.Swarm = nodetest.NewSwarm(tb, r.binary, strings.TrimSpace(string(docker)))
	return r
}

func (r *rig) addOutside(authority pebbletest.Config) {
	tb := r.tb
	tb.Helper()
	r.outside = r.Add(tb, "outside", "")
	r.connect(r.outside)
	authority.Address, authority.Within = r.outside.Addr, r.outside.DoInNetwork
	r.pebble = pebbletest.Start(tb, authority)
	r.roots.AppendCertsFromPEM(r.pebble.Root(tb))
}

func onlyLong(t *testing.T) {
	t.Helper()
	if !*long {
		needs.Extra(t, "needs -sites: run make test-sites")
	}
}

// form makes a swarm whose first node has the image app.
func (r *rig) form(names ...string) {
	r.tb.Helper()
	r.Form(r.tb, names...)
	r.manager = r.node(names[0])
	archive := appArchive(r.tb)
	for _, n := range r.members() {
		r.connect(n)
		n.CLI(r.tb, r.Docker).Run("load", "-q", "-i", archive)
	}
}

// connect gives a machine an IPv6 address, and the clients' machine as its DNS server.
func (r *rig) connect(n *nodetest.Node) {
	r.tb.Helper()
	resolvConf := n.Path("resolv.conf")
	must(r.tb, os.WriteFile(resolvConf, fmt.Appendf(nil, "nameserver %s\n", r.outside.Addr), 0o644))
	must(r.tb, n.Do(func() error {
		if err := unix.Mount(resolvConf, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
			return err
		}
		card, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		if err = os.WriteFile("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", []byte("0"), 0); err != nil {
			return err
		}
		a, _ := netlink.ParseAddr(ipv6(n).String() + "/64")
		a.Flags = unix.IFA_F_NODAD
		return netlink.AddrAdd(card, a)
	}))
}

func ipv6(n *nodetest.Node) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("fd77::%d", n.Addr.As4()[3]))
}

// members returns the nodes that run.
func (r *rig) members() (all []*nodetest.Node) {
	for _, n := range r.Nodes() {
		if n.Running() {
			all = append(all, n)
		}
	}
	return all
}

func (r *rig) addresses() (all []netip.Addr) {
	for _, n := range r.members() {
		all = append(all, n.Addr)
	}
	return all
}

func (r *rig) node(name string) *nodetest.Node { return r.Node(r.tb, name) }

// docker runs a command whose arguments have no spaces.
func (r *rig) docker(command string) string {
	r.tb.Helper()
	return r.manager.CLI(r.tb, r.Docker).Run(strings.Fields(command)...)
}

func (r *rig) skep(command string) string {
	r.tb.Helper()
	return r.manager.CLI(r.tb, r.binary).Run(strings.Fields(command)...)
}

// authority returns the options that make the swarm order from Pebble.
func (r *rig) authority() string {
	return "--directory " + r.pebble.Directory + " --directory-ca " + r.file("pebble.pem", string(r.pebble.ServerRoot))
}

func (r *rig) file(name, text string) (path string) {
	path = r.outside.Path(name)
	must(r.tb, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// await fails the test unless what f returns comes to match a regular expression.
func (r *rig) await(pattern string, f func() string) (got string) {
	r.tb.Helper()
	if re := regexp.MustCompile(pattern); !nodetest.Eventually(func() bool { got = f(); return re.MatchString(got) }) {
		problems, _ := r.manager.Problems()
		r.tb.Fatalf("want %s, got %s\n%s", pattern, got, strings.Join(problems, ""))
	}
	return got
}

// updateState is empty from the change of a service until the leader begins its update.
func (r *rig) updateState(service string) string {
	r.tb.Helper()
	return r.manager.CLI(r.tb, r.Docker).Run("service", "inspect", "-f", "{{with .UpdateStatus}}{{.State}}{{end}}", service)
}

func (r *rig) awaitUpdate(service, state string) {
	r.tb.Helper()
	r.await("^"+state, func() string { return r.updateState(service) })
}

func (r *rig) expect(pattern, got string) {
	r.tb.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		r.tb.Errorf("want %s, got %s", pattern, got)
	}
}

// proxies returns the processes of a node's proxy.
func proxies(tb testing.TB, n *nodetest.Node) (pids []int) {
	tb.Helper()
	all, err := procfs.AllProcs()
	must(tb, err)
	for _, p := range all {
		if groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", p.PID)); bytes.Contains(groups, []byte("/skep-"+n.Scope()+"-proxy")) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// appArchive returns the path of an archive with the image app.
func appArchive(tb testing.TB) string {
	tb.Helper()
	dir := tb.TempDir()
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", dir, "./testdata/app")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		tb.Fatalf("%v\n%s", err, out)
	}
	program, err := os.ReadFile(filepath.Join(dir, "app"))
	must(tb, err)
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	must(tb, w.WriteHeader(&tar.Header{Name: "app", Mode: 0o755, Size: int64(len(program))}))
	_, err = w.Write(program)
	must(tb, err)
	must(tb, w.Close())
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithCompressionLevel(0))
	must(tb, err)
	img, err := mutate.AppendLayers(nodetest.Busybox(tb), layer)
	must(tb, err)
	img, err = mutate.Config(img, v1.Config{Cmd: []string{"/app"}})
	must(tb, err)
	tag, err := name.NewTag("app")
	must(tb, err)
	must(tb, tarball.WriteToFile(filepath.Join(dir, "app.tar"), tag, img))
	return filepath.Join(dir, "app.tar")
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
