package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// notifiers finds notifiers whose last post failed.
func notifiers(f Facts) (all []Problem) {
	for _, n := range f.Notifiers {
		if n.Error != "" {
			all = append(all, New(NotifierFails, n.Name, day(time.Unix(0, n.Failing)), n.Error).WithSince(time.Unix(0, n.Failing)).
				WithHint("skep notify test "+n.Name))
		}
	}
	return all
}

// OfFailing reports whether a problem is the failure of a notifier.
func OfFailing(what string, n *object.Notifier) bool {
	return strings.HasPrefix(what, "notifier "+n.Name+": ")
}

// Everywhere returns the problems of [Find], with this node's own ones worded as other managers show
// them. The result is therefore the same on every manager.
func Everywhere(f Facts) (all []Problem) {
	for _, c := range checks() {
		if !c.own {
			all = append(all, c.find(f)...)
		}
	}
	self := swarm.Node{Description: swarm.NodeDescription{Hostname: f.Machine.Name}}
	if i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == f.Info.NodeID }); i >= 0 {
		self = f.Nodes[i]
	}
	return append(all, Report{Problems: Shorten(Own(f))}.of(f, self)...)
}

// Unheard returns the names of the other nodes whose report is missing, old or incomplete. A problem
// that such a node has reported may last although it is not listed.
func Unheard(f Facts) map[string]bool {
	reports := map[string]Report{}
	for _, r := range f.Reports.Nodes {
		reports[r.NodeID] = r
	}
	names := map[string]bool{}
	for _, n := range f.Nodes {
		r, listed := reports[n.ID]
		missing := f.Reports.Unknown != "" || f.Reports.More > 0 && !listed
		partial := r.Outdated || r.Unable || len(r.Problems) >= maxReported
		if n.ID != f.Info.NodeID && (missing || partial || n.Status.State != swarm.NodeStateReady) {
			names[name(n)] = true
		}
	}
	return names
}

// Reported reports whether a problem is one that a node has found of itself.
func Reported(what, node string) bool { return strings.HasPrefix(what, "node "+node+": ") }

var (
	// subject matches the objects that a problem is about, such as "node w1: service web: ".
	subject = regexp.MustCompile(`^(\w+ \S+: )*`)
	// reportAge matches the end of a problem from an old report.
	reportAge = regexp.MustCompile(` \(reported \S+ ago\)$`)
	// quantity matches a word that is a count, a size, a duration, a date or a time.
	quantity = regexp.MustCompile(`^\(?(\d[\d:-]*(\.\d+)?[a-zµ%]{0,2})+[,;)]?$`)
	// unit matches a word that changes with the quantity before it.
	unit = regexp.MustCompile(`^([kKMGT]i?B|(second|minute|hour|day|week)s?)[,;)]?$`)
	// absence matches the states between which a node that is away changes.
	absence = regexp.MustCompile(`^(?:node|manager) (\S+) is (?:down|unknown|disconnected|unreachable)(?:: |$)`)
	// lack matches the statements between which a failing service changes, after masking.
	lack = regexp.MustCompile(`^(# of # tasks run|its tasks end and are started again|it runs on no node)`)
)

// Key identifies a problem for as long as it lasts. It is derived from the words, because nodes of
// other versions report nothing else. It ignores quantities, and the reason after a colon.
func (p Problem) Key() string {
	what := reportAge.ReplaceAllString(p.What, "")
	about := subject.FindString(what)
	statement, _, _ := strings.Cut(what[len(about):], ": ")
	if m := absence.FindStringSubmatch(what); m != nil {
		statement = "absent " + m[1]
	} else if statement = masked(statement); lack.MatchString(statement) {
		statement = "lacks tasks"
	}
	sum := sha256.Sum256([]byte(p.Node + "\n" + about + statement))
	return hex.EncodeToString(sum[:8])
}

// masked replaces each quantity, with its unit, by #. The second word is kept: it may be a name.
func masked(text string) string {
	var words []string
	for i, word := range strings.Fields(text) {
		switch {
		case i != 1 && quantity.MatchString(word):
			words = append(words, "#")
		case i > 0 && words[len(words)-1] == "#" && unit.MatchString(word):
		default:
			words = append(words, word)
		}
	}
	return strings.Join(words, " ")
}
