package exporter

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/pagetest"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/metrics.md")

// phraseLink makes a phrase of a metric's help text a link in the manual.
type phraseLink struct{ phrase, target string }

func phraseLinks() map[string]phraseLink {
	return map[string]phraseLink{
		"skep_accepted_problems":                      {"acknowledged", "problems.md#acknowledge-a-warning"},
		"skep_problem_start_timestamp_seconds":        {"kind", "problems.md"},
		"skep_disk_failed":                            {"has failed", "recover.md#failed-disk"},
		"skep_http_requests_total":                    {"proxy", "http.md"},
		"skep_service_last_success_timestamp_seconds": {"scheduled job", "jobs.md#jobs-on-a-schedule"},
		"skep_volume_size_bytes":                      {"swarm volume", "swarm-volumes.md"},
		"skep_volume_failover_ready":                  {"fail over", "failover.md"},
		"skep_volume_backup_lacks_data":               {"probably missing the service's data", "backups.md#a-backup-without-the-data"},
		"skep_swarm_backup_timestamp_seconds":         {"backed up", "swarm-backups.md#back-up-to-a-target"},
		"skep_swarm_address_held":                     {"floating IP", "floating-ip.md"},
	}
}

// The test takes a leader's sample apart step by step. A section of the page has the metrics that
// disappear in its step, so the page can't be wrong about which nodes report a metric.
func TestReference_IsCurrent(t *testing.T) {
	sample := labelled()
	all := served(sample)
	// Few problems have all labels, and the sample causes none of them.
	var f families
	f.kinds([]problems.Problem{{Kind: "k", Severity: problems.Info, Node: "n", Since: time.Unix(1, 0), Subject: problems.Subject{Type: "t", Name: "n", Part: "p"}}})
	for _, pair := range f.list[0].GetMetric()[0].GetLabel() {
		all[f.list[0].GetName()].labels[pair.GetName()] = true
	}
	for name, l := range phraseLinks() {
		m := all[name]
		if m == nil || !strings.Contains(m.help, l.phrase) {
			t.Fatalf("the help of %s lacks the phrase %q", name, l.phrase)
		}
		m.help = strings.Replace(m.help, l.phrase, "["+l.phrase+"]("+l.target+")", 1)
	}

	tables := map[string]string{}
	for _, step := range []struct {
		section string
		remove  func(*Sample)
	}{
		{"leader", func(s *Sample) { s.Membership.Raft.Leading = false }},
		{"managers", func(s *Sample) { s.Membership.Raft, s.Facts.Nodes = nil, nil }},
		{"sites", func(s *Sample) { s.Proxy = api.HTTPTraffic{} }},
		{"networks", func(s *Sample) { s.Networks, s.Facts.Network = Networks{}, nil }},
		{"containers", func(s *Sample) { s.Containers = nil }},
	} {
		step.remove(&sample)
		left := served(sample)
		gone := maps.Clone(all)
		maps.DeleteFunc(gone, func(name string, _ *metric) bool { return left[name] != nil })
		maps.DeleteFunc(all, func(name string, _ *metric) bool { return left[name] == nil })
		tables[step.section] = table(gone)
	}
	tables["node"] = table(all)
	pagetest.Check(t, "../../docs/metrics.md", tables, *update)
}

// A metric that the sample doesn't produce would be missing from the manual.
func TestReference_NamesOnlyServedMetrics(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	all := served(labelled())
	for _, file := range append(files, "../../docs/metrics.md", "../../docs/monitor.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`\b(skep_[a-z_]+?)(?:_bucket|_sum|_count)?\b`).FindAllStringSubmatch(string(text), -1) {
			if all[m[1]] == nil {
				t.Errorf("%s names %s, which the sample of leader() does not produce", file, m[1])
			}
		}
	}
}

// labelled returns a leader's sample with a value for every label, because a scrape leaves empty ones out.
func labelled() Sample {
	s := leader()
	s.Hostname, s.Version, s.Facts.Info.NodeID = "mgr1", "1.0", "m1"
	s.Facts.Nodes[0].Description.Hostname = "mgr2"
	s.Facts.Services[0].Spec.Labels = map[string]string{stackLabel: "shop"}
	s.Networks.Overlays[0].Name = "shop_default"
	s.Proxy.Routes[0].Name = "api"
	s.Containers[1].Health = container.Healthy
	return s
}

type metric struct {
	kind, help string
	labels     map[string]bool
}

// served returns Skep's metrics in a scrape of the sample, by name.
func served(s Sample) map[string]*metric {
	all := map[string]*metric{}
	label := regexp.MustCompile(`[{,](\w+)="`)
	for family := range strings.SplitSeq(scrape(s, nil), "# HELP ") {
		head, rest, _ := strings.Cut(family, "\n")
		name, help, _ := strings.Cut(head, " ")
		if !strings.HasPrefix(name, "skep_") {
			continue
		}
		kind, series, _ := strings.Cut(strings.TrimPrefix(rest, "# TYPE "+name+" "), "\n")
		all[name] = &metric{kind: kind, help: help, labels: map[string]bool{}}
		for _, m := range label.FindAllStringSubmatch(series, -1) {
			all[name].labels[m[1]] = true
		}
		delete(all[name].labels, "le") // a histogram's bucket
	}
	return all
}

func table(metrics map[string]*metric) string {
	var b strings.Builder
	b.WriteString(pagetest.Header("Metric", "Type", "Labels", "Description"))
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		m := metrics[name]
		var quoted []string
		for _, label := range slices.Sorted(maps.Keys(m.labels)) {
			quoted = append(quoted, "`"+label+"`")
		}
		b.WriteString(pagetest.Row("`"+name+"`", m.kind, strings.Join(quoted, ", "), m.help))
	}
	return b.String()
}
