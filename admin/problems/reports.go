package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/plaintext"
)

// Limits of one node's report.
const (
	maxReported = 12
	maxText     = 400 // bytes
)

// Reports are what the nodes of a swarm have found of themselves.
type Reports struct {
	// Nodes are those that have problems or do not report; More counts further ones.
	Nodes []Report
	More  int
	// Unknown is why the reports could not be had from the leader.
	Unknown string
}

// Report is the last that the leader has heard from a node.
type Report struct {
	NodeID   string
	Problems []Problem
	// Age is that of the report; 0 if there is none.
	Age time.Duration
	// Outdated is set if the node has not confirmed the report in time. Silent is set if it
	// should have, because it is ready.
	Outdated, Silent bool
	// Unable is not used. A leader of 1.2.0 always sends it, and decoding is strict.
	Unable bool `cbor:",omitempty" json:"-"`
}

// Shorten returns problems within the limits of a report.
func Shorten(all []Problem) (short []Problem) {
	cut := func(text string) string { return plaintext.Shorten(text, maxText) }
	for i, p := range all {
		if i == maxReported-1 && len(all) > maxReported {
			return append(short, New(MoreProblems, "", len(all)-i).WithHint("skep status"))
		}
		q := Problem{Kind: p.Kind, Subject: p.Subject, Severity: p.Severity, Code: cut(p.Code), Since: p.Since}
		q.What, q.Hint = cut(p.What), cut(p.Hint)
		q.Subject.Name, q.Subject.Part = cut(p.Subject.Name), cut(p.Subject.Part)
		for _, d := range p.Details[:min(len(p.Details), MaxReasons)] {
			q.Details = append(q.Details, cut(d))
		}
		short = append(short, q)
	}
	return short
}

// alone finds a node that reaches no leader. A manager that has none says so by [leader], and
// a node that was removed by [membership].
func alone(f Facts) []Problem {
	if f.Self.Alone == 0 || f.Stale || removed(f) {
		return nil
	}
	var managers []string
	for _, p := range f.Info.RemoteManagers {
		if p.NodeID != f.Info.NodeID {
			managers = append(managers, p.Addr)
		}
	}
	advice := "start the managers and unlock them"
	if len(managers) > 0 {
		advice += ", and check that this node can reach them at " + strings.Join(managers, ", ")
	}
	return []Problem{New(NodeIsolated, "", f.Self.Alone.Round(time.Second)).WithSince(f.Now.Add(-f.Self.Alone)).
		WithDetails(advice, "if they have other addresses now: skep swarm readdress --manager ADDRESS")}
}

// reported returns the problems of the other nodes.
func reported(f Facts) (all []Problem) {
	if f.Reports.Unknown != "" && !f.Stale {
		all = append(all, New(ReportsUnknown, "", f.Reports.Unknown))
	}
	for _, r := range f.Reports.Nodes {
		i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == r.NodeID })
		if i >= 0 && r.NodeID != f.Info.NodeID {
			all = append(all, r.of(f, f.Nodes[i])...)
		}
	}
	if f.Reports.More > 0 {
		all = append(all, New(MoreNodes, "", f.Reports.More))
	}
	return all
}

// takesNode reports whether a hint's command can be given to a manager: the OS image has no shell.
func takesNode(command string) bool {
	part, isLogs := strings.CutPrefix(command, "skep os logs ")
	return isLogs && !strings.Contains(part, " ") || strings.HasPrefix(command, "skep audit trim ") ||
		slices.Contains([]string{"skep node-file edit", "skep os disks", "skep os reboot", "skep os recovery-key"}, command)
}

// needsManager reports whether a hint's command works only on a manager, whichever node has the problem.
func needsManager(command string) bool {
	return slices.ContainsFunc([]string{"skep http logs", "skep volume promote", "skep volume ls --all", "skep swarm update", "skep credentials revoke", "skep network check  #"},
		func(prefix string) bool { return strings.HasPrefix(command, prefix) })
}

func (r Report) of(f Facts, n swarm.Node) (all []Problem) {
	add := func(p Problem) {
		p = p.foundBy(f, NodeName(n))
		p.What = fmt.Sprintf("node %s: %s", NodeName(n), p.What)
		if command, comment, _ := strings.Cut(p.Hint, "  #"); takesNode(command) {
			p.Hint = strings.TrimSuffix(fmt.Sprintf("%s --node %s  #%s", command, quoted(NodeName(n)), comment), "  #")
		} else if p.Hint != "" && !strings.HasPrefix(p.Hint, "on ") && !needsManager(p.Hint) {
			p.Hint = fmt.Sprintf("on %s: %s", NodeName(n), p.Hint)
		}
		all = append(all, p)
	}
	age := r.Age.Round(time.Second)
	switch {
	case r.Silent && r.Age == 0:
		add(New(NodeUnreported, "", ": it has not reported them").WithHint("skep status"))
	case r.Silent:
		add(New(NodeUnreported, "", fmt.Sprintf(": its last report is %s old", age)).WithHint("skep status"))
	}
	for _, p := range r.Problems {
		if p.Kind == TunnelSilent && knownDown(f, p.Subject.Part) {
			continue
		}
		if isServiceFailure(p) { // see [serviceFailures]
			continue
		}
		if r.Outdated {
			p.What += fmt.Sprintf(" (reported %s ago)", age)
		}
		add(p)
	}
	return all
}
