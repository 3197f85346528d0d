package exporter

import "skep/admin/problems"

// maxProblems limits the problems that get a series of their own.
const maxProblems = 500

// kinds adds the metrics for the problems that "skep status" shows: their number by severity, and one series for each
// problem, whose value is the time at which it began. Alerts select those by the problem's kind.
func (f *families) kinds(all []problems.Problem) {
	bySeverity := map[problems.Severity]int{}
	type series struct {
		kind    problems.Kind
		subject problems.Subject
		node    string
	}
	listed := map[series]bool{} // two nodes can have one name, and a series must not repeat
	for _, p := range all {
		bySeverity[p.Severity]++
		s := series{kind: p.Kind, subject: p.Subject, node: p.Node}
		if p.Since.IsZero() || listed[s] || len(listed) == maxProblems {
			continue
		}
		listed[s] = true
		f.gauge("skep_problem_start_timestamp_seconds", "When each problem that `skep status` shows on this node started, with its kind and the `hostname` of the node that has it. At most 500 are listed.", float64(p.Since.Unix()),
			labels("hostname", p.Node, "kind", string(p.Kind), "part", p.Subject.Part, "severity", string(p.Severity),
				"subject", p.Subject.Name, "subject_type", string(p.Subject.Type)))
	}
	for _, severity := range []problems.Severity{problems.Critical, problems.Warning, problems.Info} {
		f.gauge("skep_problems", "The number of problems that `skep status` shows on this node, by `severity`: critical, warning or info.",
			float64(bySeverity[severity]), labels("severity", string(severity)))
	}
}
