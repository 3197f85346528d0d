package swarmtest

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// What a node does without a file.
const (
	whole   = "has all that it had"
	tells   = "goes on without it, and says so in skep status"
	logs    = "goes on without it, and says so in its log"
	refuses = "does not start, and names the file and the way out"
	silent  = "says nothing"
)

// file is a kind of file that a node keeps its state in, and what is decided for
// it when it is gone and when garbage is in its place. If it is emptied, cut or
// full of zeros, that may also do no harm, or is told of.
type file struct {
	pattern       string
	gone, garbage string
	// called is how the node calls it, if not by its path: {1} is the ID of a
	// container.
	called string
}

func files() []file {
	return []file{
		{"access", whole, tells, ""},
		{"audit/*", whole, tells, "audit"},
		{"containers/*/config", tells, tells, "{1}"},
		{"containers/*/state", whole, whole, "{1}"},
		{"front.key", whole, whole, ""},
		{"growth", whole, whole, ""},
		{"images/refs.json", logs, tells, ""},
		{"images/refs.json.spare", whole, whole, ""},
		{"kek", refuses, refuses, ""},
		{"keystore", refuses, refuses, ""},
		{"lock", whole, whole, ""},
		{"network/cards.json", whole, whole, ""},
		{"network/control-address", whole, whole, ""},
		{"network/networks.json", whole, tells, ""},
		{"networks", whole, tells, ""},
		{"node-file/*", whole, whole, ""},
		{"os/*", whole, whole, ""},
		{"raft/*/lock", whole, whole, ""},
		{"raft/*/raft.db", refuses, refuses, "raft"},
		{"raft/*/snapshots/*", whole, whole, "raft"}, // the log has all of a young swarm
		{"tasks", whole, tells, ""},
		{"usage-history/*", whole, whole, ""},
		{"volumes/*/volume.json", whole, tells, ""},
	}
}

// TestDamage_IsToldWithTheFile damages every file of a data directory in turn,
// and looks whether the node does what was decided. A file of a new kind fails it
// until somebody decides.
func TestDamage_IsToldWithTheFile(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "damage", nodetest.File)
	n.Start(t)
	furnish(t, n)
	before := inventory(t, n)
	n.Stop(t)
	saved := filepath.Join(t.TempDir(), "saved")
	replaceData(t, saved, n.Path("data"))
	for _, name := range ownFiles(t, saved) {
		i := slices.IndexFunc(files(), func(f file) bool { ok, _ := path.Match(f.pattern, name); return ok })
		if i < 0 {
			t.Errorf("%s: decide what a node does without it", name)
			continue
		}
		f := files()[i]
		cause := n.Path("data", cmp.Or(f.called, name))
		if f.called == "{1}" {
			cause = strings.Split(name, "/")[1][:12]
		}
		for _, d := range damages() {
			if info, err := os.Stat(filepath.Join(saved, name)); err == nil && info.Size() == 0 && d.name != "gone" {
				continue // it says nothing
			}
			t.Run(name+" "+d.name, func(t *testing.T) {
				replaceData(t, n.Path("data"), saved)
				if err := d.do(n.Path("data", name)); err != nil {
					t.Fatal(err)
				}
				want, exact := f.garbage, d.name == "garbage"
				if d.name == "gone" {
					want, exact = f.gone, true
				}
				got, said := outcome(t, n, before, cause)
				if got != want && (exact || got != whole && got != tells) {
					t.Errorf("the node %s; it should be that it %s\n%s", got, want, said)
				}
			})
		}
	}
	replaceData(t, n.Path("data"), saved)
	n.Start(t)
	n.AwaitWell(t)
	n.Stop(t)
	// The reset that ends the test does without the keys.
	if err := overwrite(n.Path("data", "keystore"), func(b []byte) { rand.Read(b) }); err != nil {
		t.Fatal(err)
	}
}

// outcome starts the node and stops it, and is what it did about what is wrong
// with its files, and all that it said. before is what it had.
func outcome(t *testing.T, n *nodetest.Node, before []string, cause string) (got, said string) {
	t.Helper()
	old := len(n.Log())
	n.Launch(t)
	reason := n.Settle(t, cause)
	if reason != "" {
		if n.Running() {
			n.Stop(t)
		}
		said = warnings(n.Log()[old:]) + reason
		way := strings.Contains(said, "skep reset") || strings.Contains(said, "docker swarm leave --force") || strings.Contains(said, "--force-new-cluster")
		if strings.Contains(said, cause) && way {
			return refuses, said
		}
		return silent, said
	}
	now, problems := inventory(t, n), answer(t, n, "skep/problems")
	n.Stop(t)
	said = warnings(n.Log()[old:]) + problems
	switch {
	case strings.Contains(problems, cause):
		return tells, said
	case slices.Equal(before, now):
		return whole, said
	case strings.Contains(said, cause):
		return logs, said
	}
	return silent, fmt.Sprintf("had %s\nhas %s\n%s", before, now, said)
}

// damage is what may become of a file.
type damage struct {
	name string
	do   func(path string) error
}

func damages() []damage {
	return []damage{
		{"gone", os.Remove},
		{"empty", func(path string) error { return os.Truncate(path, 0) }},
		{"cut", func(path string) error {
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			return os.Truncate(path, info.Size()/2)
		}},
		{"zeros", func(path string) error { return overwrite(path, func(b []byte) { clear(b) }) }},
		{"garbage", func(path string) error { return overwrite(path, func(b []byte) { rand.Read(b) }) }},
	}
}

// overwrite changes what is in a file.
func overwrite(path string, change func([]byte)) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	change(b)
	return os.WriteFile(path, b, 0o600)
}

// warnings are the lines of a log that an operator has to see.
func warnings(log string) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		if !strings.Contains(line, "level=DEBUG") && !strings.Contains(line, "level=INFO") {
			out.WriteString(line)
		}
	}
	return out.String()
}

// furnish gives the node one of everything that it keeps.
func furnish(t *testing.T, n *nodetest.Node) {
	t.Helper()
	docker := n.CLI(t, dockerCLI(t))
	docker.LoadBusybox()
	docker.Run("volume", "create", "data")
	docker.Run("network", "create", "-d", "overlay", "--attachable", "net")
	docker.Run("service", "create", "-q", "--detach=false", "--name", "web", "--network", "net", "busybox", "sleep", "1000")
	docker.Run("run", "--name", "plain", "-v", "data:/data", "busybox", "touch", "/data/file")
	docker.Run("service", "scale", "--detach=false", "web=0")
	eventually(t, "the task's container is gone", func() bool {
		out, err := docker.Try("ps", "-a", "--format", "{{.Names}}")
		return err == nil && out == "plain\n"
	})
}

// inventory is the names of all that a node has.
func inventory(t *testing.T, n *nodetest.Node) (all []string) {
	t.Helper()
	for _, path := range []string{"containers/json?all=1", "images/json", "volumes", "networks", "services"} {
		var list any
		if err := json.Unmarshal([]byte(answer(t, n, path)), &list); err != nil {
			t.Fatal(err)
		}
		found := names(list)
		slices.Sort(found)
		all = append(all, path+": "+strings.Join(found, " "))
	}
	return all
}

// answer is what the node answers at a path.
func answer(t *testing.T, n *nodetest.Node, path string) string {
	t.Helper()
	client := n.API()
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://skep/" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// names are the names in an answer of the Engine API, or what went wrong.
func names(answer any) (all []string) {
	switch answer := answer.(type) {
	case []any:
		for _, a := range answer {
			all = append(all, names(a)...)
		}
	case map[string]any:
		for key, value := range answer {
			switch key {
			case "Name", "Names", "RepoTags", "message":
				all = append(all, fmt.Sprint(value))
			case "Volumes", "Spec":
				all = append(all, names(value)...)
			}
		}
	}
	return all
}

// replaceData replaces a data directory with another, but for what is mounted there.
func replaceData(t *testing.T, to, from string) {
	t.Helper()
	const script = `mkdir -p "$0" && cd "$1" && find "$0" -mindepth 1 -maxdepth 1 ! -name run -exec rm -rf {} + &&
		find . -mindepth 1 -maxdepth 1 ! -name run -exec cp -a -t "$0" {} +`
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", script, to, from).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// ownFiles are the files that the node keeps its state in. What it makes from
// them at a start, and what images and containers hold, is not among them.
func ownFiles(t *testing.T, dir string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && slices.Contains([]string{"bin", "blobs", "layers", "lower", "upper", "rootfs", "logs", "_data"}, e.Name()):
			return filepath.SkipDir
		case e.Type().IsRegular() && !slices.Contains([]string{"hosts", "hostname", "resolv.conf"}, e.Name()):
			files = append(files, strings.TrimPrefix(path, dir+"/"))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
