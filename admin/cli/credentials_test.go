package cli_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	dockerconfig "github.com/docker/cli/cli/config"

	"skep/admin/cli"
	"skep/admin/config"
)

func TestCredentials_AreKeptAndRenewed(t *testing.T) {
	dir := t.TempDir()
	was := dockerconfig.Dir()
	t.Cleanup(func() { dockerconfig.SetDir(was) })
	do := func(args ...string) result {
		return run(t, cli.Config{}, append([]string{"--config", dir}, args...)...)
	}
	first := do("credentials", "my-swarm")
	if first.code != 0 || !strings.Contains(first.stderr, "skep credentials my-swarm --host ADDRESS") {
		t.Fatalf("without an address: got %+v", first)
	}
	c, err := config.Parse([]byte("hostname: mgr1"+first.out), "swarm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Admin.TLS.ClientCA.Certificates(); err != nil || strings.Contains(string(c.Admin.TLS.ClientCA), "PRIVATE") {
		t.Errorf("client_ca: %v", err)
	}
	if got := do("context", "ls", "-q"); got.out != "default\n" {
		t.Errorf("a context that leads nowhere: %+v", got)
	}

	second := do("credentials", "my-swarm", "--host", "mgr1.example.com")
	if want := strings.Replace(first.out, "  tls:", "  hosts: [\"mgr1.example.com\"]\n  tls:", 1); second.code != 0 || second.out != want {
		t.Errorf("the authorities changed: %+v", second)
	}
	inspect := []string{"context", "inspect", "my-swarm", "--format", "{{.Endpoints.docker.Host}} {{.Endpoints.docker.SkipTLSVerify}} {{.TLSMaterial}}"}
	const want = "tcp://mgr1.example.com:2376 false map[docker:[ca.pem cert.pem key.pem]]\n"
	if got := do(inspect...); got.out != want {
		t.Errorf("got %+v", got)
	}
	if third := do("credentials", "my-swarm", "--role", "viewer"); third.code != 0 || third.out != second.out {
		t.Errorf("a renewal: %+v", third)
	}
	if got := do(inspect...); got.out != want {
		t.Errorf("the renewal lost the address: %+v", got)
	}
}

func TestCredentials_TouchNothingOfOthers(t *testing.T) {
	dir := t.TempDir()
	was := dockerconfig.Dir()
	t.Cleanup(func() { dockerconfig.SetDir(was) })
	do := func(args ...string) result {
		return run(t, cli.Config{}, append([]string{"--config", dir}, args...)...)
	}
	if got := do("context", "create", "other", "--docker", "host=tcp://10.0.0.9:2376"); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	if got := do("credentials", "half", "--host", "10.0.0.1"); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	missing := filepath.Join(dir, "skep", "half", "server-ca.pem")
	if err := os.Remove(missing); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ args, want string }{
		{"other --host 10.0.0.1", "a different context named other already exists: remove it with 'skep context rm other', or choose another name"},
		{"half", missing + " is missing: restore the file, or remove " + filepath.Dir(missing) + " to start over with new CAs"},
		{"a/b", `context name "a/b" is invalid`},
		{"new --host 10.0.0.256", `--host: "10.0.0.256"; want an address or a name`},
		{"new --role root", `invalid --role "root": expected admin, operator or viewer`},
		{"new --expiry 1m", "--expiry: 1m0s is too short; want at least 1h"},
		{"new --output " + dir + "/x", "--output: the address of a manager is not known yet; specify it with --host"},
	} {
		got := do(append([]string{"credentials"}, strings.Fields(tt.args)...)...)
		if got.code != 1 || got.out != "" || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("%s: got %+v", tt.args, got)
		}
	}
}

func TestCredentials_MakeNoAuthoritiesForATypo(t *testing.T) {
	_, do := operator(t)
	for _, typo := range []string{"lss", "ad", "add-node", "revok", "help", "rm bob", "ad dave"} {
		if got := do("credentials %s", typo); got.code == 0 || !strings.Contains(got.stderr, "expected add, add-nodes, ls, renew or revoke") {
			t.Errorf("%s: %+v", typo, got)
		}
	}
	for _, name := range []string{"lab", "hq", "prod", "home"} {
		if got := do("credentials %s", name); got.code != 0 {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := do("credentials new-one --user ci --host 10.0.0.1 --output %s", filepath.Join(t.TempDir(), "ci")); !strings.Contains(got.stderr, "skep credentials add USER --role ROLE") {
		t.Errorf("a context that no node takes: %+v", got)
	}
}

func TestCredentials_TakeAnyNameForANodeFile(t *testing.T) {
	dir, _ := operator(t)
	for _, name := range []string{"ads", "new"} {
		f, err := os.Create(filepath.Join(t.TempDir(), "swarm.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		code := cli.Run(t.Context(), cli.Config{Stdin: http.NoBody, Stdout: f, Stderr: t.Output()}, []string{"--config", dir, "credentials", name})
		_ = f.Close()
		if text, _ := os.ReadFile(f.Name()); code != 0 || !strings.Contains(string(text), "client_ca:") {
			t.Errorf("%s: exit code %d, and the file has %q", name, code, text)
		}
	}
}

func TestCredentials_UpdateTheNodeFile(t *testing.T) {
	dir, do := operator(t)
	path := filepath.Join(t.TempDir(), "swarm.yaml")
	if err := os.WriteFile(path, []byte("hostname: mgr1 # the first"), 0o600); err != nil {
		t.Fatal(err)
	}
	appendTo := func(args ...string) int {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		return cli.Run(t.Context(), cli.Config{Stdin: http.NoBody, Stdout: f, Stderr: t.Output()}, append([]string{"--config", dir, "credentials"}, args...))
	}
	if appendTo("prod")+appendTo("prod", "--host", "10.0.0.1")+appendTo("prod")+do("credentials prod --host mgr2 --node-file %s", path).code != 0 {
		t.Error("a command failed")
	}
	before, _ := os.ReadFile(path)
	c, err := config.Parse(before, path)
	if err != nil || strings.Join(c.Admin.Hosts, " ") != "10.0.0.1 mgr2" || !strings.Contains(string(before), "# the first") {
		t.Fatalf("%v in\n%s", err, before)
	}
	if got := do("credentials other --node-file %s", path); !strings.Contains(got.stderr, "admin.tls in the node file has the CAs of another swarm") || appendTo("other") != 1 {
		t.Errorf("got %+v", got)
	}
	if after, _ := os.ReadFile(path); string(after) != string(before) {
		t.Errorf("changed to\n%s", after)
	}
}

func TestCredentials_CompleteAnAdminSection(t *testing.T) {
	_, do := operator(t)
	path := filepath.Join(t.TempDir(), "swarm.yaml")
	if err := os.WriteFile(path, []byte("admin:\r\n  listen: [\"unix:///x.sock\"]\r\n  groups: {27: viewer}\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := do("credentials prod --host 10.0.0.1 --node-file %s", path)
	c, err := config.Load(path)
	if err != nil || got.out != "" || len(c.Admin.Listen) != 2 || c.Admin.Groups[27] != "viewer" || c.Admin.TLS.ServerCA == "" {
		t.Errorf("got %+v, %+v, %v", got, c, err)
	}
}

func TestContext_IsReplacedOnlyByItsSuccessor(t *testing.T) {
	dir, was := t.TempDir(), dockerconfig.Dir()
	t.Cleanup(func() { dockerconfig.SetDir(was) })
	t.Chdir(dir)
	do := func(line string) result {
		return run(t, cli.Config{}, append([]string{"--config", dir}, strings.Fields(line)...)...)
	}
	key := func() string {
		paths, _ := filepath.Glob("contexts/tls/*/docker/key.pem")
		text, err := os.ReadFile(strings.Join(paths, " and "))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, args := range []string{"one --user ann -o older", "one --user ann -o first", "one --user ann -o next", "one --user bob -o bobs", "two --user ann -o foreign"} {
		do("credentials --host 127.0.0.1:1 " + args)
	}
	do("context import mine first")
	first := key()
	for line, want := range map[string]string{
		"context import mine older":                  "has an older certificate",
		"context import mine bobs":                   "another user",
		"context import mine foreign":                "another swarm",
		"context import mine skep/one/client-ca.pem": "tar",
		"--context mine credentials renew":           "context mine is unchanged",
	} {
		if got := do(line); got.code == 0 || !strings.Contains(got.stderr, want) || key() != first {
			t.Errorf("%s: got %+v", line, got)
		}
	}
	// A replacement was killed between its renames.
	keys, _ := filepath.Glob("contexts/tls/*")
	if err := os.Rename(keys[0], keys[0]+".former"); err != nil {
		t.Fatal(err)
	}
	do("--context mine context ls")
	if got := do("context import mine next"); got.code != 0 || key() == first {
		t.Errorf("the successor: got %+v", got)
	}
	do("credentials --host 127.0.0.2:1 one --user ann -o moved")
	_, hint, _ := strings.Cut(do("context import mine moved").stderr, "run: skep ")
	imported := key()
	do(hint)
	if got := do("context inspect mine"); !strings.Contains(got.out, "127.0.0.1:1") || key() != imported {
		t.Errorf("after the hint %q: got %+v", hint, got)
	}
}
