package swarmtest

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/scripttest"
	"skep/store/needs"
)

var (
	update      = flag.Bool("update", false, "write what the binary under test tells of the stored states")
	allReleases = flag.Bool("all-releases", false, "also run the long tests of upgrades, which build the last two releases")
)

// TestUpgradeScripts has the scripts with released versions that CI has no time for.
func TestUpgradeScripts(t *testing.T) {
	t.Parallel()
	needAllReleases(t)
	scripttest.SwarmScripts(t, "testdata/upgrades", nodeBinary(t), dockerCLI(t))
}

func needAllReleases(t *testing.T) {
	t.Helper()
	if !*allReleases {
		needs.Extra(t, "needs -all-releases: run make test-upgrades")
	}
}

// told are the parts of the API that tell what a node holds, each with the
// fields that a later version must tell as well.
var told = []struct{ path, fields string }{
	{"/v1.51/swarm", "ID CreatedAt Spec JoinTokens TLSInfo DefaultAddrPool SubnetSize DataPathPort"},
	{"/v1.51/nodes", "ID CreatedAt Spec"},
	{"/v1.51/services", "ID CreatedAt Spec PreviousSpec Endpoint"},
	{"/v1.51/tasks", "ID ServiceID Slot Spec DesiredState"},
	{"/v1.51/secrets", "ID CreatedAt Spec"},
	{"/v1.51/configs", "ID CreatedAt Spec"},
	{`/v1.51/networks?filters={"scope":["swarm"]}`, "Id Name Scope Driver EnableIPv6 IPAM Internal Attachable Ingress Options Labels"},
	{"/v1.51/volumes", "Volumes"},
	{"/skep/notifiers", "Name Format Server"},
	{"/skep/stacks/wiki/releases", "Releases"},
	{"/skep/stacks/wiki/file", "Compose Variables"},
	{"/skep/stacks/shelf/releases", "Releases"},
	{"/skep/stacks/shelf/decisions", "ReadAs DependsOn Updates Mounts"},
}

// TestReleased opens what each released version stored, with an object of every
// kind, and compares what is told of it. packaging/scripts/state makes such a state.
func TestReleased(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/released/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatal("no released state", err)
	}
	binary := nodeBinary(t)
	for _, archive := range archives {
		version := strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		t.Run(version, func(t *testing.T) {
			n := startOnState(t, binary, version)
			golden := filepath.Join("testdata", "released", version+".json")
			got := holds(t, n)
			if *update {
				text, err := json.MarshalIndent(got, "", "\t")
				if err == nil {
					err = os.WriteFile(golden, append(text, '\n'), 0o644)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			text, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			var want map[string]any
			if err := json.Unmarshal(text, &want); err != nil {
				t.Fatal(err)
			}
			for _, lack := range lacking("", want, got) {
				t.Error(lack)
			}
			docker := n.CLI(t, dockerCLI(t))
			docker.Run("node", "update", "--label-add", "opened=yes", "n1")
			docker.Run("service", "create", "--name", "next", "skep/hello")
			n.Stop(t)
		})
	}
}

// startOnState starts a program on the state that a released version has stored.
func startOnState(t *testing.T, binary, version string) *nodetest.Node {
	t.Helper()
	n := nodetest.New(t, binary, "n1", nodetest.File)
	if err := os.Mkdir(n.Path("data"), 0o700); err != nil {
		t.Fatal(err)
	}
	archive := filepath.Join("testdata", "released", version+".tar.gz")
	if out, err := exec.Command("tar", "-xzf", archive, "-C", n.Path("data")).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	n.Start(t)
	return n
}

// holds is what the node tells of all that it holds, by path.
func holds(t *testing.T, n *nodetest.Node) map[string]any {
	t.Helper()
	all := map[string]any{}
	for _, part := range told {
		var raw json.RawMessage
		if err := ask(n, part.path, &raw); err != nil {
			t.Fatal(err)
		}
		var v any
		if err := json.Unmarshal(bytes.ReplaceAll(raw, []byte(n.Dir), nil), &v); err != nil {
			t.Fatal(err)
		}
		all[part.path] = only(v, strings.Fields(part.fields))
	}
	return all
}

// only keeps the given fields of an object, or of each object of a list.
func only(v any, fields []string) any {
	switch v := v.(type) {
	case []any:
		byKey := map[string]any{}
		for _, e := range v {
			o, _ := e.(map[string]any)
			id, ok := o["ID"]
			if !ok {
				id = o["Id"]
			}
			byKey[fmt.Sprint(id)] = only(o, fields)
		}
		return byKey
	case map[string]any:
		some := map[string]any{}
		for _, f := range fields {
			if value, ok := v[f]; ok {
				some[f] = value
			}
		}
		return some
	}
	return v
}

// lacking lists what want has and got has not, or has otherwise. got may have
// fields that want does not know.
func lacking(at string, want, got any) []string {
	switch w := want.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		if !ok {
			break
		}
		var all []string
		for k, v := range w {
			all = append(all, lacking(at+"/"+k, v, g[k])...)
		}
		return all
	case []any:
		g, ok := got.([]any)
		if !ok || len(g) != len(w) {
			break
		}
		var all []string
		for i := range w {
			all = append(all, lacking(fmt.Sprintf("%s[%d]", at, i), w[i], g[i])...)
		}
		return all
	default:
		if want == got {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, was %v", at, got, want)}
}
