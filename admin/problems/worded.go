package problems

// Versions below format level 4 have no kinds: a problem is only its words. This file is for their
// reports, and for what they have posted. Nothing else reads a problem's sentence.

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"

	"skep/store/object"
)

// KindsFormat is the format level of the first version whose problems have kinds.
const KindsFormat object.Format = 4

// wordsKeyBytes is the length of the hash in a [Problem.WordsKey]. That of a [Problem.Key] is longer.
const wordsKeyBytes = 8

// IsWordsKey reports whether a key is a [Problem.WordsKey].
func IsWordsKey(key string) bool { return len(key) == hex.EncodedLen(wordsKeyBytes) }

// Worded returns problems for a version without kinds, which refuses a message that has them.
func Worded(all []Problem) (worded []Problem) {
	for _, p := range all {
		worded = append(worded, Problem{What: p.What, Node: p.Node, Details: p.Details, Hint: p.Hint})
	}
	return worded
}

// Classified returns a problem with a kind, if it is from a version that has none.
func (p Problem) Classified() Problem {
	if p.Kind != "" {
		return p
	}
	q := New(Unclassified, p.Node, p.What).WithDetails(p.Details...).WithHint(p.Hint).OnNode(p.Node)
	if p.Node == "" {
		q.Subject.Type = OfSwarm
	}
	return q
}

// unclassified returns a problem from the report of a version without kinds.
func unclassified(f Facts, p Problem) Problem {
	if rest, ok := strings.CutPrefix(p.What, "service "); ok { // a worker knows only the ID
		id, reason, _ := strings.Cut(rest, ":")
		p.What = "service " + serviceName(f, id) + ":" + reason
	}
	return New(Unclassified, "", p.What).WithDetails(p.Details...).WithHint(p.Hint)
}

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

// WordsKey is the key that a version without kinds gives a problem. It is derived from the
// sentence, without its quantities and the reason after a colon. Records of notifiers have such
// keys, so its result must not change.
func (p Problem) WordsKey() string {
	what := reportAge.ReplaceAllString(p.What, "")
	about := subject.FindString(what)
	statement, _, _ := strings.Cut(what[len(about):], ": ")
	if m := absence.FindStringSubmatch(what); m != nil {
		statement = "absent " + m[1]
	} else if statement = masked(statement); lack.MatchString(statement) {
		statement = "lacks tasks"
	}
	sum := sha256.Sum256([]byte(p.Node + "\n" + about + statement))
	return hex.EncodeToString(sum[:wordsKeyBytes])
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
