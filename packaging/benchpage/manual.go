package main

import (
	"fmt"
	"regexp"
	"strings"
)

const (
	feltHead = "\n## What you notice\n\n| What | Figure | Ratio | Method |\n|---|---|---|---|\n"
	sizeHead = "\n## Large swarms\n\nSkep is meant for up to fifty machines. " +
		"These figures are from *one run* with three real managers and simulated workers, which have real connections and share the managers' cores.\n\n" +
		"| | 1,000 nodes, 10,000 tasks | 10,000 nodes, 100,000 tasks | 10,000 nodes, 1,000,000 tasks |\n|---|---|---|---|\n"
	manualFoot = "\n`make bench` also writes `" + reportFile + "`, which has all measurements, their targets, and the reasons for those that are missed.\n"
)

// feltFigure is a row of the manual's page. It takes its figures from the row of the report that begins with prefix.
type feltFigure struct{ title, prefix, method string }

func felt() []feltFigure {
	return []feltFigure{
		{"A bare server serves a site", "from a bare server to a responding site |", "`skep node add` over ssh and a deploy, on a local link"},
		{"Three booted machines become a locked swarm", "from three booted machines to a locked swarm |", "`skep node add`, with its test of the overlay network"},
		{"A container starts", "container start | the same by the API", "From the API's create to the first output, on the default bridge"},
		{"A service of 100 tasks starts", "100 tasks |", "Until the API shows all running"},
		{"A rebuild by buildx", "rebuild by buildx |", "One of 10,000 copied files has changed"},
		{"A build of a large layer", "a large layer |", "200 MB of programs, which Skep compresses at once"},
		{"A deploy with 20,000 unchanged files to build", "a deploy that builds them |", "Each file is read and hashed, and none is sent"},
		{"An edited line is served", "an edited line is served", "`skep stack deploy` builds and updates one replica, on three nodes"},
		{"The same with three replicas", "an edited line, with a replica on each node |", "One new task at a time, so a bad release reaches only one"},
		{"An edit in a mounted directory arrives", "an edit in a writable directory |", "One of 20,000 files; unlike rsync, Skep reads them all"},
		{"500 images are removed", "`docker rmi` |", "With one `docker rmi`"},
		{"A task runs again after its machine is lost", "worker lost |", "From the power cut"},
		{"Changes are accepted again after the leader is lost", "leader lost, median |", "The median of ten power cuts"},
		{"A floating address answers again", "floating address, holder lost |", "The longest of three power cuts of its holder"},
		{"A database pauses when its node reboots", "pause of a reboot |", "PostgreSQL under pgbench, with a standby and `failover: auto`"},
		{"A database fails over", "failover |", "From the power cut of PostgreSQL's home to its next commit"},
		{"The same after its disk has died", "failover from a dead disk |", "PostgreSQL with 5 GB; the machine runs on"},
		{"A database is frozen for a copy", "longest freeze of a database |", "The longest of 30 syncs: 5 GB on ext4, 50 random updates a second, 1 GiB of memory, a disk of 125 MiB/s"},
		{"Such a sync reads", "read from the home's disk |", "From the home's disk, with PostgreSQL's own reads"},
		{"That database commits", "commits during the syncs |", "With `every: 10s`; the client does not make up for a pause"},
		{"It loses in a power cut", "writes lost with `failover: auto` |", "With `failover: auto` and no `every`; the most in three power cuts"},
		{"It commits meanwhile", "commits with `failover: auto` |", "The client does not make up for a pause"},
		{"PostgreSQL commits with the default copy", "commits with the default copy |", "pgbench with four clients; twelve alternating pairs of 4 s, between syncs"},
		{"A task with 200,000 idle files is frozen", "longest freeze with idle files |", "The longest of ten syncs, beside that database"},
		{"A database pauses while its volume moves", "pause of a move |", "1 GB in 10,000 files, to its standby, with 1 % changed"},
		{"Disk for two copies of files that do not change", "disk for two copies |", "1 GB in 10,000 files on ext4, after three syncs; all that both nodes' volumes take"},
		{"Disk that a database with `copies: 2` takes in the swarm", "disk at rest |", "PostgreSQL on three nodes with ext4: the home, the standby, and a second copy on each of the files that change"},
		{"The same after a drain, a shutdown and a failover", "disk after three changes of the home |", "For 27 hours, while former standbys keep their earlier states; without data that is set aside"},
		{"The first backup", "first backup |", "1 GB in 10,000 files, to a folder"},
		{"1 GB with backups takes on its node", "disk space with backups |", "10,000 files that do not change, on ext4"},
		{"The proxy serves requests over HTTPS", "requests over TLS, kept connections |", "wrk with 64 kept connections; the access log is on"},
		{"The same with gzip", "requests with gzip |", "A page of 32 kB"},
		{"Requests that fail in a rolling update", "failed requests in an update |", "POSTs to three nodes, by HTTP/1.1 and HTTP/2"},
		{"A TCP stream between two nodes", "overlay |", "Between containers on an overlay network"},
		{"The same with WireGuard", "overlay with WireGuard |", "By wireguard-go, if the machine's kernel has no WireGuard"},
		{"The usage history costs", "recording, CPU |", "100 services on one node, beside a node with `history: false`"},
		{"It writes", "recording, disk writes |", "The same, with the journal of ext4"},
		{"A chart of 14 days loads", "dashboard, charts of 14 days |", "In Chromium, with 100 services"},
		{"Memory of an idle node", "memory of an idle node |", "Proportional set size, most of it the binary in the page cache"},
	}
}

// feltGrowth names the rows of the report's table on growth that the manual shows.
func feltGrowth() []string {
	return []string{
		"a new service's one task reaches its agent", "list all services, with their running tasks", "leader's memory",
		"a manager joins", "leader lost, until the next write", "then, until all agents have a session",
	}
}

// manualPage returns docs/performance.md, which is an extract of the report.
func manualPage(report string) (string, error) {
	var page strings.Builder
	head, _, _ := strings.Cut(report, "\n## ")
	page.WriteString(head + feltHead)
	for _, f := range felt() {
		row, err := f.row(report)
		if err != nil {
			return "", err
		}
		page.WriteString(row)
	}
	page.WriteString(sizeHead)
	for _, name := range feltGrowth() {
		cells, err := findRow(report, name+" |")
		if err != nil {
			return "", err
		}
		page.WriteString(tableRow(cells[:4]...))
	}
	return page.String() + manualFoot, nil
}

func (f feltFigure) row(report string) (string, error) {
	cells, err := findRow(report, f.prefix)
	if err != nil {
		return "", err
	}
	method, figure, ratio := cells[1], cells[2], cells[3]
	if strings.HasSuffix(method, oneRun) {
		f.method += oneRun
	}
	return tableRow(f.title, figure, ratio, f.method), nil
}

// withRowsOf returns the manual's page with those figures that an incomplete report has. The other rows stay.
func withRowsOf(report, page string) string {
	head, rest, _ := strings.Cut(page, feltHead)
	table, foot, _ := strings.Cut(rest, sizeHead)
	var rows strings.Builder
	for _, f := range felt() {
		row, err := f.row(report)
		if err != nil {
			row = regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(f.title) + ` \|.*\n`).FindString(table)
		}
		rows.WriteString(row)
	}
	return head + feltHead + rows.String() + sizeHead + foot
}

// findRow returns at least four cells of the first row that begins with prefix.
func findRow(report, prefix string) ([]string, error) {
	row := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(prefix) + `.*$`).FindString(report)
	cells := strings.Split(strings.TrimPrefix(row, "| "), " | ")
	if len(cells) < 5 {
		return nil, fmt.Errorf("%w the row that begins with %q", errMissing, prefix)
	}
	return cells, nil
}
