package swarmtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// release is a released version, with what it has added to the one before.
type release struct {
	commit string
	// prepare are the commands that add what a stored state cannot have, such as running tasks.
	prepare []string
	// reads are the commands that change nothing.
	reads []string
	// lastReads show the records that some of those leave. They come last before the upgrade, and first after it.
	lastReads []string
}

// releases are in the order of their age.
func releases() []release {
	return []release{
		{
			commit: "88d7017",
			prepare: []string{
				"run --detach --name box --publish 8090:80 --network back busybox sleep 1d",
				"run --name ended busybox echo words",
				"service create --detach --no-resolve-image --name runs --network back skep/hello",
			},
			reads: []string{
				"status", "version", "info", "info --format json", "system df",
				"node ls", "node ls --format json", "node inspect n1", "node inspect --pretty n1", "node ps",
				"service ls", "service ls --format json", "service inspect all everywhere zero web runs", "service inspect --pretty all",
				"service ps --no-trunc all", "service ps runs", "service ps --format json runs", "swarm join-token worker",
				"secret ls", "secret inspect sec1", "config ls", "config inspect conf1", "config inspect --pretty conf1",
				"network ls", "network inspect back shop inner", "volume ls", "volume ls --quiet", "volume ls --format json", "volume inspect data1",
				"ps --all --no-trunc", "ps --format json", "inspect box ended", "logs ended", "port box",
				"images", "images --format json", "image inspect busybox", "history busybox", "stack config --compose-file {dir}/site.yml",
			},
		},
		{
			commit: "00189eb",
			reads:  []string{"network check back", "network check --format json back"},
		},
		{
			commit: "b9e15eea",
			prepare: []string{
				"notify rm hook", // its posts would begin to fail after a minute
				"secret create offsite {dir}/offsite.env",
				"http enable --directory https://127.0.0.1:1/dir",
				"stack deploy --detach=false --compose-file {dir}/site.yml site",
				"volume backup site_data",
				"swarm backup enable offsite",
			},
			reads: []string{
				"status --format json", "swarm level", "notify ls", "address ls", "node-file get", "node-file history",
				"http ls", "http ls --format json", "http logs --tail 1", "volume backups site_data", "volume inspect site_data",
				"swarm backup ls", "swarm backup ls offsite", "stack ls", "stack services site", "stack ps site",
				"stack diff --compose-file {dir}/site.yml site",
			},
			lastReads: []string{"audit --tail 3", "audit --tail 3 --format json"},
		},
		{
			commit: "b7c84e69",
			prepare: []string{
				"notify rm heartbeat",
				"volume verify site_data",
			},
			reads: []string{
				"volume ls --wide", "volume backups --wide site_data", "http ls --wide", "http dns ls",
				"credentials ls", "stack logs site", "service inspect shop site_db site_web", "network inspect fixed",
			},
		},
		{
			commit: "af6d227d",
			reads:  []string{"stack history --format json wiki", "stack services wiki", "service inspect wiki_db wiki_web"},
		},
		{
			commit: "9198955f",
			reads:  []string{"stack history shelf", "stack history --format json shelf", "service inspect shelf_web private"},
		},
		{
			commit: "2aa25aa3",
			reads:  []string{"timeline --kind release,backup", "timeline --kind release,backup --format json"},
		},
	}
}

const siteStack = `version: "3.8"
services:
  db:
    image: busybox
    command: [sh, -c, "echo row >/data/rows; exec sleep 1d"]
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 1ms}}
  web:
    image: skep/hello
    depends_on: [db]
    deploy:
      update_config: {monitor: 1ms}
      labels: {skep.http.host: 127.0.0.1, skep.http.port: "80", skep.http.tls: "off"}
volumes:
  data: {driver: skep, driver_opts: {backup: offsite}}
`

// TestReleased_CommandsPrintTheSame lets each release print its stored state, upgrades the node, and
// compares what this version prints then; with -all-releases, also what the released command line does.
// A table must keep its lines and columns, and JSON may get further fields.
// testdata/released/differences.txt has the exceptions.
func TestReleased_CommandsPrintTheSame(t *testing.T) {
	t.Parallel()
	binary := nodeBinary(t)
	var sum release
	for _, r := range releases() {
		sum = release{r.commit, slices.Concat(sum.prepare, r.prepare), slices.Concat(sum.reads, r.reads), slices.Concat(sum.lastReads, r.lastReads)}
		r = sum
		r.reads = slices.Concat(r.reads, r.lastReads)
		t.Run(r.commit, func(t *testing.T) {
			if r.commit != nodetest.PreviousRelease {
				needAllReleases(t)
			}
			compareOutputs(t, r, binary)
		})
	}
}

// offerToAccept is a line that released versions lack below a warning. differences.txt cannot have it,
// because not every run has a warning.
var offerToAccept = regexp.MustCompile(`(?m)^ +to (accept|acknowledge) it: skep status ack \w+\n`)

func compareOutputs(t *testing.T, r release, binary string) {
	t.Helper()
	released := nodetest.Released(t, r.commit)
	n := startOnState(t, released, r.commit)
	old, today := n.CLI(t, released), n.CLI(t, binary)
	prepareOutputs(t, n, old, r)
	version := strings.TrimSpace(today.Run("version", "--format", "{{.Client.Version}}"))
	versions := strings.NewReplacer(version, "VERSION", r.commit, "VERSION")
	printed := func(cli *nodetest.CLI, command string) (string, error) {
		if strings.HasPrefix(command, "http logs") || command == "http ls --wide" {
			visitSite(t, n) // a new proxy has not seen the earlier visit
		}
		out, err := cli.Command(wordsOf(n, command)...).Output()
		return steady(versions.Replace(offerToAccept.ReplaceAllString(string(out), ""))), err
	}
	before := map[string]string{}
	for _, command := range r.reads {
		out, err := printed(old, command)
		if err != nil {
			t.Fatalf("skep %s of %s: %v\n%s", command, r.commit, err, out)
		}
		before[command] = out
	}

	n.Stop(t)
	n.SetBinary(binary)
	n.Start(t)
	intended := readIntended(t, r.commit)
	clients := map[string]*nodetest.CLI{"this version": today}
	if *allReleases {
		clients[r.commit] = old
	}
	// A node needs a moment after its start until it knows of its tasks, volumes and routes again.
	left := slices.Clone(r.reads)
	slices.Reverse(left)
	var report []string
	nodetest.Eventually(func() bool {
		report = nil
		left = slices.DeleteFunc(left, func(command string) bool {
			reported := len(report)
			for name, cli := range clients {
				out, err := printed(cli, command)
				if found := intended.without(command, differences(before[command], out)); err != nil || len(found) > 0 {
					report = append(report, fmt.Sprintf("skep %s, by the command line of %s (error: %v):\n%s", command, name, err, strings.Join(found, "\n")))
				}
			}
			return len(report) == reported
		})
		return len(left) == 0
	})
	for _, text := range report {
		t.Error(text)
	}
	for _, d := range intended {
		if !d.seen {
			t.Errorf("differences.txt: %s no longer differs by %s", d.command, d.pattern)
		}
	}
}

func wordsOf(n *nodetest.Node, command string) []string {
	return strings.Fields(strings.ReplaceAll(command, "{dir}", n.Dir))
}

// prepareOutputs puts the stored state to use, with the released program.
func prepareOutputs(t *testing.T, n *nodetest.Node, old *nodetest.CLI, r release) {
	t.Helper()
	target := "RESTIC_REPOSITORY=" + t.TempDir() + "\nRESTIC_PASSWORD=a-long-enough-password\n"
	for name, text := range map[string]string{"offsite.env": target, "site.yml": siteStack} {
		if err := os.WriteFile(n.Path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	old.LoadBusybox()
	for _, command := range r.prepare {
		old.Run(wordsOf(n, command)...)
	}
	if !nodetest.Eventually(func() bool { return strings.Contains(old.Run("service", "ls", "--filter", "name=runs"), " 1/1 ") }) {
		t.Fatal("the service does not run")
	}
	if slices.Contains(r.reads, "http ls") {
		visitSite(t, n)
	}
}

func visitSite(t *testing.T, n *nodetest.Node) {
	t.Helper()
	client := n.Client()
	defer client.CloseIdleConnections()
	if !nodetest.Eventually(func() bool {
		resp, err := client.Get("http://127.0.0.1/")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}) {
		t.Fatal("the site does not answer")
	}
}

// passing are the parts of an output that change with time or with the build, and what stands for them.
var passing = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d([T ])\d\d:\d\d:\d\d(\.\d+)?`), "DATE${1}TIME"},
	{regexp.MustCompile(`(?i)(\d+|about an?|less than a) (second|minute|hour|day|week|month|year)s?`), "A WHILE"},
	{regexp.MustCompile(`\b(\d+(\.\d+)?(µs|ms|s|m|h|d))+\b`), "AGE"},
	{regexp.MustCompile(`\b\d+(\.\d+)?[kMG]?B\b( \(\d+%\))?`), "SIZE"},
	{regexp.MustCompile(`"(Index|Version|Echo|Size|NGoroutines|NFd|P50|P95|P99)": ?\d+`), `"$1": 0`},
	{regexp.MustCompile(`(Git commit: +|"GitCommit":")[\w-]+`), "${1}COMMIT"},
	{regexp.MustCompile(`"Recent":\[[\d,]*\]`), `"Recent":[]`},
	{regexp.MustCompile(`(site_web:80 +\d+) +\d+ +\d+`), "$1  REQUESTS  ERRORS"},
	{regexp.MustCompile(`(GET \S+ 200) \d+`), "$1 BYTES"},
	{regexp.MustCompile(`site_default,ingress`), "ingress,site_default"}, // Docker's command line prints a map
	{regexp.MustCompile(`(?m) +$`), ""},
	{regexp.MustCompile(`Runtimes: runc (\S+)`), "Runtimes: $1 runc"}, // Docker's client prints them in the order of a map
	{regexp.MustCompile(`(\S)  +`), "$1  "},                           // a column is as wide as its cells
}

func steady(out string) string {
	for _, p := range passing {
		out = p.pattern.ReplaceAllString(out, p.with)
	}
	return out
}

// differences lists the fields that JSON has lost or changed, or else the lines that only one side has.
func differences(was, is string) (all []string) {
	if old, isJSON := decodeAll(was); isJSON {
		now, _ := decodeAll(is)
		return lacking("", old, now)
	}
	gone, added := strings.Split(was, "\n"), []string(nil)
	for line := range strings.SplitSeq(is, "\n") {
		if i := slices.Index(gone, line); i >= 0 {
			gone = slices.Delete(gone, i, i+1)
		} else {
			added = append(added, "+"+line)
		}
	}
	for _, line := range gone {
		all = append(all, "-"+line)
	}
	return append(all, added...)
}

func decodeAll(text string) (values []any, ok bool) {
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var v any
		if d.Decode(&v) != nil {
			return nil, false
		}
		values = append(values, v)
	}
	return values, len(values) > 0
}

// intendedDifference is a line of differences.txt.
type intendedDifference struct {
	command string
	pattern *regexp.Regexp
	seen    bool
}

type intendedDifferences []*intendedDifference

func readIntended(t *testing.T, commit string) (all intendedDifferences) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "released", "differences.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for block := range strings.SplitSeq(string(text), "\n\n") {
		for line := range strings.Lines(block) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			fields := strings.SplitN(strings.TrimSpace(line), " | ", 3)
			if len(fields) != 3 || !strings.HasPrefix(block, "#") {
				t.Fatalf("differences.txt: %q: want RELEASES | COMMAND | REGEXP, below a comment with the reason", line)
			}
			if fields[0] == "all" || slices.Contains(strings.Fields(fields[0]), commit) {
				pattern, isOptional := strings.CutPrefix(fields[2], "? ")
				all = append(all, &intendedDifference{command: fields[1], pattern: regexp.MustCompile(pattern), seen: isOptional})
			}
		}
	}
	return all
}

// without returns the differences of a command that are not intended, and notes those that are.
func (all intendedDifferences) without(command string, found []string) []string {
	return slices.DeleteFunc(found, func(difference string) (explained bool) {
		for _, d := range all {
			if d.command == command && d.pattern.MatchString(difference) {
				d.seen, explained = true, true
			}
		}
		return explained
	})
}
