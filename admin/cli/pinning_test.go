package cli_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/flags"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli"
	"skep/admin/cli/connect"
	"skep/pki"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/ident"
	"skep/store/labelspec"
	"skep/store/needs"
)

// manage makes the nodes the managers of a swarm.
func manage(id string, managers ...*tlsNode) {
	var list []swarm.Node
	for _, n := range managers {
		described := swarm.Node{ID: n.addr}
		described.Description.Platform.OS = "linux"
		described.Description.Engine.Labels = map[string]string{labelspec.MachineKey: string(n.key)}
		list = append(list, described)
	}
	for _, n := range managers {
		n.managers.Store(&list)
		n.state.Store(&swarm.Info{NodeID: n.addr, LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true, Cluster: &swarm.ClusterInfo{ID: id}})
	}
}

// contextRig has three machines with one node file, and the context prod for the first two, which manage a swarm.
type contextRig struct {
	*testing.T
	dir                  string
	do                   func(format string, args ...any) result
	first, second, third *tlsNode
}

func newContextRig(t *testing.T) *contextRig {
	t.Helper()
	dir, do := operator(t)
	section := do("credentials prod").out
	r := &contextRig{T: t, dir: dir, do: do, first: newTLSNode(t, "n1", section), second: newTLSNode(t, "n2", section), third: newTLSNode(t, "n3", section)}
	do("credentials prod --host %s --host %s", r.first.addr, r.second.addr)
	manage("old", r.first, r.second)
	r.want("config ls -q", "n1\n", "")
	return r
}

// want runs a command, and checks all of its output and a part of its errors. An empty stderr allows none.
func (r *contextRig) want(line, out, stderr string) {
	r.Helper()
	if got := r.do("--context prod %s", line); got.out != out || !strings.Contains(got.stderr, stderr) || stderr == "" && got.stderr != "" {
		r.Errorf("%s: got %+v", line, got)
	}
}

// open opens a context, which gets the keys of prod if it has none.
func (r *contextRig) open(name string) *connect.Swarm {
	r.Helper()
	docker, err := command.NewDockerCli()
	if err == nil {
		err = docker.Initialize(&flags.ClientOptions{ConfigDir: r.dir, Context: name})
	}
	if err != nil {
		r.Fatal(err)
	}
	s, err := connect.OpenSwarm(docker, name, func() (*dockercontext.TLSData, error) { return connect.LoadKeys(docker.ContextStore(), "prod") })
	if err != nil {
		r.Fatal(err)
	}
	return s
}

func (r *contextRig) add(context, host string, isManager bool) *connect.Machine {
	r.Helper()
	s := r.open(context)
	m, err := s.Meet(r.Context(), host)
	if err == nil {
		err = s.Record(m, "old", isManager)
	}
	if err != nil {
		r.Fatal(err)
	}
	_ = m.Client.Close()
	return m
}

// wantManager checks whether curl, and then skep, take a node for a manager.
func (r *contextRig) wantManager(n *tlsNode, want bool) {
	r.Helper()
	curl := exec.CommandContext(r.Context(), needs.Program(r.T, "curl"), "--noproxy", "*", "-K", "-", "https://"+n.addr+"/info")
	curl.Stdin = strings.NewReader(r.do("context curl prod").out)
	if out, err := curl.CombinedOutput(); (err == nil) != want {
		r.Errorf("curl: %v %.200s", err, out)
	}
	c, err := r.open("prod").Manager(n.host())
	if err != nil {
		r.Fatal(err)
	}
	defer c.Close()
	if _, err = c.Info(r.Context(), client.InfoOptions{}); (err == nil) != want {
		r.Errorf("skep: %v", err)
	}
}

func TestContext_StaysWithItsSwarm(t *testing.T) {
	r := newContextRig(t)
	manage("new", r.first)
	r.do("credentials prod --host %s --host %s", r.first.addr, r.second.addr)
	r.want("config ls -q", "n2\n", "now serves another swarm")
	r.want("volume create x", "", "runs in the other swarm")
	r.second.state.Store(&swarm.Info{LocalNodeState: swarm.LocalNodeStateLocked})
	r.want("config ls -q", "n2\n", "Using the manager at "+r.second.host())

	r.second.Close()
	for range 2 {
		r.want("config ls -q", "n1\n", "No other manager responds")
	}
	r.do("--context prod context trust")
	r.want("config ls -q", "n1\n", "")
}

func TestContext_FollowsARecreatedSwarmOrANewHostWithOneWarning(t *testing.T) {
	r := newContextRig(t)
	manage("recreated", r.first, r.second)
	r.do("--context prod __complete config rm n") // nobody sees this warning
	r.want("config ls -q", "n1\n", "now belongs to the new swarm")
	r.want("config ls -q", "n1\n", "")

	manage("elsewhere", r.third)
	r.do("context update prod --docker host=%s", r.third.host())
	r.want("config ls -q", "n3\n", "now belongs to the new swarm")
	r.want("config ls -q", "n3\n", "")
}

func TestRecord_CreatesAContextAndReplacesAMachine(t *testing.T) {
	r := newContextRig(t)
	for range 2 {
		for _, n := range []*tlsNode{r.second, r.first, r.third} {
			if m := r.add("fresh", n.host(), n != r.third); m.Changed || m.Fingerprint != n.key.Fingerprint() {
				t.Errorf("got %+v", m)
			}
		}
	}
	if s := r.open("fresh"); s.ID() != "old" || strings.Join(s.Hosts(), " ") != r.second.host()+" "+r.first.host() {
		t.Errorf("got %s at %v", s.ID(), s.Hosts())
	}
	before := r.add("fresh", r.second.host(), true)
	r.second.reinstall(t)
	if _, err := before.Client.Info(t.Context(), client.InfoOptions{}); err == nil {
		t.Error("the client has connected to another machine")
	}
	manage("old", r.first, r.second)
	if !r.add("fresh", r.second.host(), true).Changed {
		t.Error("the new machine passes for the old one")
	}
	if got := r.do("--context fresh config ls -q"); got != (result{out: "n2\n"}) {
		t.Errorf("got %+v", got)
	}
}

func TestPinning_FollowsTheManagers(t *testing.T) {
	r := newContextRig(t)
	r.wantManager(r.third, true) // nothing is pinned yet
	r.add("prod", r.first.host(), true)
	r.add("prod", r.third.host(), false)
	file := filepath.Join(t.TempDir(), "context")
	for _, line := range []string{"context ls", "credentials prod", "--context prod credentials renew", "credentials prod -o " + file, "context import prod " + file} {
		if got := r.do("%s", line); got.code != 0 {
			t.Fatalf("%s: got %+v", line, got)
		}
		r.want("config ls -q", "n1\n", "")
		r.wantManager(r.second, true)
		r.wantManager(r.third, false)
	}
	r.want("-H "+r.third.host()+" info -f {{.Name}}", "n3\n", "")

	manage("old", r.first, r.third)
	r.want("config ls -q", "n1\n", "")
	r.wantManager(r.second, false)
	r.wantManager(r.third, true)

	r.third.key = "" // a manager that has no machine key
	manage("old", r.first, r.third)
	r.want("config ls -q", "n1\n", "")
	r.wantManager(r.second, true)
}

func TestPinning_SendsNoSecretToAChangedMachine(t *testing.T) {
	r := newContextRig(t)
	r.add("prod", r.first.host(), true)
	r.first.reinstall(t)
	manage("old", r.first) // it claims the same swarm, and itself as the manager
	r.want("config ls -q", "n2\n", "does not recognise")

	r.second.Close()
	r.want("config ls -q", "n1\n", "does not recognise")
	for _, line := range []string{"swarm unlock", "swarm join --token x 127.0.0.1", "secret create x pinning_test.go"} {
		r.want(line, "", "does not recognise")
	}
	r.want("context trust", "", r.first.key.Fingerprint())
	r.want("context trust "+r.second.key.Fingerprint(), "", "check the address")
	r.wantManager(r.first, false)
	if n := r.first.changes.Load(); n != 0 {
		t.Errorf("the machine got %d requests with a body", n)
	}
	r.do("--context prod context trust %s", r.first.key.Fingerprint())
	r.wantManager(r.first, true)
}

func TestPinning_CoversCurlWithAnOlderServerCA(t *testing.T) {
	dir, do := operator(t)
	do("credentials prod")
	older, err := pki.NewAuthority("without intermediates", x509.ExtKeyUsageAny, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, _ := older.KeyPEM()
	key, _ := pki.ParseKey(keyPEM)
	older.Cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	older.Cert.Raw, err = x509.CreateCertificate(rand.Reader, older.Cert, older.Cert, key.Public(), key)
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "skep", "prod", "server-ca.pem"), append(older.PEM(), keyPEM...), 0o600)); err != nil {
		t.Fatal(err)
	}
	section := do("credentials prod").out
	manager := newTLSNode(t, "n1", section)
	do("credentials prod --host %s", manager.addr)
	manage("old", manager)
	r := &contextRig{T: t, dir: dir, do: do}
	r.add("prod", manager.host(), true)
	r.wantManager(manager, true)
	r.wantManager(newTLSNode(t, "n2", section), false)
}

func TestContext_FailsOverAndUnlocksOverSSH(t *testing.T) {
	needs.Slow(t)
	self, err := os.Executable()
	far := t.TempDir()
	if err = errors.Join(err, os.Symlink(self, filepath.Join(far, "skep"))); err != nil {
		t.Fatal(err)
	}
	server := "ssh://" + serveSSH(t, fmt.Sprintf("PATH=%[1]s HOME=%[1]s", far))
	var hosts []string
	for _, id := range []string{"new", "old"} {
		info := system.Info{Swarm: swarm.Info{NodeID: id, LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true, Cluster: &swarm.ClusterInfo{ID: id}}}
		serveAPI(t, map[string]any{"/info": info, "/configs": []swarm.Config{{ID: id}}, "/skep/swarm/unlock": api.SwarmUnlocked{WasLocked: true}})
		hosts = append(hosts, server+strings.TrimPrefix(os.Getenv("DOCKER_HOST"), "unix://"))
	}
	dir, do := operator(t)
	r := &contextRig{T: t, dir: dir, do: do}
	for _, host := range append([]string{server + "/nonexistent"}, hosts...) {
		r.add("prod", host, true)
	}
	r.want("config ls -q", "old\n", "using the manager at "+hosts[1])
	r.want("-H "+hosts[0]+" config ls -q", "new\n", "")

	var out strings.Builder
	key := io.NopCloser(strings.NewReader(identity.FormatUnlockKey(seal.NewSecret())))
	cli.Run(t.Context(), cli.Config{Stdin: key, Stdout: &out, Stderr: t.Output()}, []string{"--config", dir, "--context", "prod", "swarm", "unlock", "--all"})
	if !strings.Contains(out.String(), "the key was not sent") || !strings.Contains(out.String(), hosts[1]+": unlocked") {
		t.Errorf("got %s", &out)
	}
}

func TestPinning_AcceptsAManagersCertificateOnlyIfNoKnownManagerResponds(t *testing.T) {
	r := newContextRig(t)
	id := ident.NewID()
	root, err := pki.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	manage(id, r.first)
	manage(id, r.third)
	r.second.Close()
	r.first.state.Load().Cluster.TLSInfo.TrustRoot = string(root.PEM())
	r.do("--context prod context trust %s", r.first.key.Fingerprint())
	isAcceptedAs := func(role string) bool {
		cert, key, err := root.Enroll(pki.Node{ID: ident.NewID(), Cluster: id, Role: role}, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		pair, _ := tls.X509KeyPair(cert, key)
		r.third.certificate.Store(&pair)
		return !strings.Contains(r.do("--context prod -H %s swarm unlock", r.third.host()).stderr, "does not recognise")
	}
	if isAcceptedAs(pki.Manager) {
		t.Error("a removed manager is accepted")
	}
	r.first.Close()
	if isAcceptedAs(pki.Worker) {
		t.Error("a worker is accepted")
	}
	if !isAcceptedAs(pki.Manager) {
		t.Error("a restored manager is refused")
	}
}

func TestContext_TriesAFailingLoginOnce(t *testing.T) {
	dir, do := operator(t)
	const ssh = "#!/bin/sh\ncase \" $* \" in *' -G '*) exit;; esac\necho login >>\"$0.log\"; echo timed out >&2; exit 255\n"
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	do("context create prod --docker host=ssh://127.0.0.1")
	got := do("--context prod node ls")
	if logins, _ := os.ReadFile(filepath.Join(dir, "ssh.log")); string(logins) != "login\n" || got.code != 1 {
		t.Errorf("got %q, %+v", logins, got)
	}
}

func TestTrust_DoesNotLeaveASwarmThatResponds(t *testing.T) {
	r := newContextRig(t)
	r.add("prod", r.first.host(), true)
	for _, id := range []string{"other", "old"} { // a rehearsal has the ID of the real swarm
		manage(id, r.third)
		r.want("-H "+r.third.host()+" context trust "+r.third.key.Fingerprint(), "", "Create a separate context")
		r.want("config ls -q", "n1\n", "")
	}
}

func TestContext_WithANewHostDoesNotReturnToItsOldSwarm(t *testing.T) {
	r := newContextRig(t)
	r.add("staging", r.first.host(), true)
	r.third.state.Store(&swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive})
	r.do("context update staging --docker host=%s", r.third.host())
	for range 2 {
		if got := r.do("--context staging config ls -q"); got.out != "n3\n" {
			t.Errorf("got %+v", got)
		}
		manage("new", r.third)
	}
}

func TestContext_OfAnotherUserKnowsItsSwarmBeforeItsFirstUse(t *testing.T) {
	r := newContextRig(t)
	file := filepath.Join(t.TempDir(), "context")
	r.do("credentials prod --host %s --host %s -o %s", r.first.addr, r.second.addr, file)
	manage("new", r.first)
	r.do("context import ci %s", file)
	if got := r.do("--context ci config ls -q"); got.out != "n2\n" {
		t.Errorf("got %+v", got)
	}
}

func TestContext_NamesLockedManagersIfItsHostIsEmptyOrDown(t *testing.T) {
	r := newContextRig(t)
	r.first.state.Store(&swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive})
	r.second.state.Store(&swarm.Info{LocalNodeState: swarm.LocalNodeStateLocked})
	r.want("config ls -q", "n2\n", "swarm unlock --all")
	r.first.Close()
	r.want("config ls -q", "n2\n", "swarm unlock --all")
}
