package swarmtest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// sample is a stopped node of a released version, in testdata/samples. Unlike the states in testdata/released, it has
// images, containers and the data of volumes, and its tasks run again. README.txt in its archive describes it.
type sample struct {
	name string
	// bootTime is shortly after the node was stopped. The node's clock starts there, because history, logs and
	// certificates expire.
	bootTime time.Time
	// listings name the text files in which the release has listed what the node had. listings.sh prints them again.
	listings []string
	steps    []sampleStep
}

// sampleStep is a line for bash, with the functions of listings.sh.
type sampleStep struct {
	// run must succeed at once.
	run string
	// await is repeated until it prints the words of want.
	await, want string
}

// upgradedSample has been upgraded through several releases, and each has added its objects.
func upgradedSample() sample {
	const bank = `skep exec bank_db sh -c 'echo $EDITION; cat /data/rows /wal/log'`
	const addEdition = `sed -i 's/^    image: .*/&\n    environment: {EDITION: "2"}/' `
	return sample{
		name:     "2aa25aa3",
		bootTime: time.Date(2027, time.January, 4, 21, 0, 0, 0, time.UTC),
		listings: []string{"HELD", "MORE", "THIRD", "FOURTH", "FIFTH", "SIXTH", "SEVENTH", "HISTORY"},
		steps: []sampleStep{
			{await: "get format | jq .Level", want: "6"},
			{await: "skep run --rm -v data1:/v busybox cat /v/file", want: "kept"},
			{await: "skep run --rm -v $(cat anonymous-volume):/v busybox cat /v/file", want: "unnamed"},
			{await: "curl -qsS --noproxy '*' -m 3 http://10.77.0.1:8080/index.html", want: "secret-1 config-1"},
			{await: "skep exec -w / mill_app cat code/main work/plan work/product", want: "main-2 plan-2 made"},
			{
				await: `skep exec forum_web sh -c 'cd /app; cat index.html vendor/lib cache/entry uploads/photo uploads/post; echo $TITLE $TOKEN'`,
				want:  "code-2 lib-2 visitor imported posted title-1 token-7",
			},

			// A context warns only once that its swarm or machine has changed, so these commands are not repeated.
			{run: `[ "$(DOCKER_HOST= skep --config client --context known node ls --format '{{.Hostname}}' 2>&1)" = n1 ]`},
			{run: `[ "$(DOCKER_HOST= skep --config client --context pinned node ls --format '{{.Hostname}}' 2>&1)" = n1 ]`},

			// Existing services keep their local volumes and published ports, whatever the defaults for new ones are.
			{run: "skep service update --detach --env-add EDITION=2 solo"},
			{run: "skep service update --detach --env-add EDITION=2 eager"},
			{await: `skep exec solo sh -c 'echo $EDITION; cat /data/file'`, want: "2 alone"},
			{await: `skep exec eager sh -c 'echo $EDITION; cat /data/file'`, want: "2 early"},
			{run: "cd checkouts/depot; " + addEdition + "depot.yml; skep stack deploy -c depot.yml depot"},
			{await: `skep exec depot_app sh -c 'echo $EDITION; cat /goods/file'`, want: "2 crate"},
			{run: "cd checkouts/bank; " + addEdition + "compose.yaml; skep stack deploy bank"},
			{await: bank, want: "2 row-2 wal-2"},
			{await: "curl -qsS --noproxy '*' -m 3 http://10.77.0.1:5432/rows", want: "row-2"},

			{run: "skep volume restore --yes --together --snapshot $(head -1 together-snapshots) bank_data"},
			{await: bank, want: "2 row-1 wal-1"},
		},
	}
}

// freshSample is a swarm that the release has created itself. FRESH.txt describes in prose what the steps check.
func freshSample() sample {
	const files = "cat /run/secrets/sec1 /conf1 /data/rows"
	return sample{
		name:     "fresh-2aa25aa3",
		bootTime: time.Date(2027, time.January, 4, 21, 0, 0, 0, time.UTC),
		listings: []string{"HELD"},
		steps: []sampleStep{
			{await: "get format | jq .Level", want: "6"},
			{await: "skep run --rm -v data1:/v busybox cat /v/file", want: "kept"},
			{await: "skep exec glob echo runs", want: "runs"},
			{await: "skep exec web " + files, want: "secret-1 config-1 first"},
			{await: "curl -qsS --noproxy '*' -m 3 http://10.77.0.1:8080/rows", want: "first"},

			{run: "skep swarm level --raise"},
			{await: "get format | jq '.Level > 5'", want: "true"},
			{run: "skep service update --detach --env-add EDITION=2 web"},
			{await: "skep exec web sh -c 'echo $EDITION; " + files + "'", want: "2 secret-1 config-1 first"},
		},
	}
}

// TestReleasedSamples boots each sample with today's binary, compares what it has with the release's own listings,
// and then uses its data. No other test runs meanwhile: a sample starts dozens of containers, and with one node's
// share of a busy machine it cannot list its backups within the product's time limit.
func TestReleasedSamples(t *testing.T) {
	binary := nodeBinary(t)
	needs.Program(t, "curl")
	needs.Program(t, "jq")
	for _, s := range []sample{upgradedSample(), freshSample()} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			n := bootSample(t, binary, s)
			for _, name := range s.listings {
				n.compareListing(t, name)
			}
			for _, step := range s.steps {
				n.take(t, step)
			}
		})
	}
}

// sampleNode is a running sample. Its directory has the unpacked archive in state.
type sampleNode struct {
	*nodetest.Node
	env []string
}

func bootSample(t *testing.T, binary string, s sample) sampleNode {
	t.Helper()
	n := nodetest.NewSwarm(t, binary, binary).Add(t, "n1", "")
	n.Readdress(t, netip.MustParseAddr("10.77.0.1"))
	n.SetClock(t, time.Until(s.bootTime))
	archive := filepath.Join("testdata", "samples", s.name+".tar.gz")
	if out, err := exec.Command("tar", "-xzf", archive, "-C", n.Dir).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	restoreAttributes(t, n.Path("state"))
	// The mounts are in the machine's own namespace.
	n.Shell(t, `mv state/data data
		if [ -d state/backups ]; then mkdir /run/backups; mount --bind state/backups /run/backups; fi
		if [ -d state/srv ]; then mount --bind state/srv /srv; fi`)
	paths := strings.NewReplacer("/srv/skep.sock", "{{dir}}/skep.sock", "data_dir: /srv/skep", "data_dir: {{dir}}/data")
	n.WriteFile(t, paths.Replace(contentOf(t, n.Path("state", "swarm.yaml"))))
	n.Start(t)

	listings, err := filepath.Abs("testdata/samples/listings.sh")
	if err != nil {
		t.Fatal(err)
	}
	// The command line has the node's clock too, because it verifies the node's certificate.
	env := append(os.Environ(), "SKEP="+n.Program(t), "DOCKER_HOST="+n.Host(), "DOCKER_CONFIG="+t.TempDir(),
		"BASH_ENV="+listings, "LC_ALL=C", n.RaceSetting())
	return sampleNode{Node: n, env: env}
}

// restoreAttributes sets the extended attributes of a sample's volumes, which its archive has in a separate file.
func restoreAttributes(t *testing.T, dir string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "attributes.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var attributes [][3]string
	if err = errors.Join(err, json.Unmarshal(text, &attributes)); err != nil {
		t.Fatal(err)
	}
	for _, a := range attributes {
		path, name := filepath.Join(dir, a[0]), a[1]
		value, err := hex.DecodeString(a[2])
		if err = errors.Join(err, unix.Setxattr(path, name, value, 0)); err != nil {
			t.Fatalf("set %s of %s: %v", name, path, err)
		}
	}
}

// bash runs a line in the node's network namespace. The error includes the standard error.
func (n sampleNode) bash(t *testing.T, line string) (string, error) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", line)
	cmd.Dir, cmd.Env = n.Path("state"), n.env
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := n.DoInNetwork(cmd.Run); err != nil {
		return stdout.String(), errors.Join(err, errors.New(stderr.String()))
	}
	return stdout.String(), nil
}

// compareListing waits for the listing, because a node needs a moment until it knows its containers and volumes again.
func (n sampleNode) compareListing(t *testing.T, name string) {
	t.Helper()
	var diff string
	var err error
	if !nodetest.Eventually(func() bool {
		diff, err = n.bash(t, "compare "+name)
		return err == nil
	}) {
		t.Errorf("the node differs from %s.txt: %v\n%s", name, err, diff)
	}
}

func (n sampleNode) take(t *testing.T, step sampleStep) {
	t.Helper()
	if step.run != "" {
		if out, err := n.bash(t, step.run); err != nil {
			t.Fatalf("%s: %v\n%s", step.run, err, out)
		}
		return
	}
	var out string
	var err error
	if !nodetest.Eventually(func() bool {
		out, err = n.bash(t, step.await)
		return err == nil && strings.Join(strings.Fields(out), " ") == step.want
	}) {
		t.Fatalf("%s printed %q (error: %v), want %q", step.await, out, err, step.want)
	}
}
