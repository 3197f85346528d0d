package problems

// In early versions of Skep, a problem is only a text, without a kind or a subject. "skep status" still shows those of
// such a server, and notifiers may have stored the key by which those versions identify one. That key has to be
// derived from the text, with the regular expressions below.

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
)

// wordsKeyBytes is the length of the hash in a [Problem.WordsKey]. That of a [Problem.Key] is longer.
const wordsKeyBytes = 8

// IsWordsKey reports whether a key is a [Problem.WordsKey].
func IsWordsKey(key string) bool { return len(key) == hex.EncodedLen(wordsKeyBytes) }

// Classified returns p, with the kind [Unclassified] if it comes from a version without kinds.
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

// unclassified converts a problem in the report of a node without kinds, and replaces a service's ID with its name.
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
	// absence matches the texts about a node that is away. They alternate while the problem stays the same.
	absence = regexp.MustCompile(`^(?:node|manager) (\S+) is (?:down|unknown|disconnected|unreachable)(?:: |$)`)
	// lack matches the texts about a failing service, after masking. They alternate too.
	lack = regexp.MustCompile(`^(# of # tasks run|its tasks end and are started again|its tasks exit and are restarted|it runs on no node)`)
)

// WordsKey is the key that a version without kinds gives a problem. It is a hash of the text, without the parts that
// vary while the problem lasts: quantities, and the reason after a colon. Notifiers have stored such keys for the
// problems that they have posted, so the result must not change.
func (p Problem) WordsKey() string {
	what := reportAge.ReplaceAllString(p.What, "")
	about := subject.FindString(what)
	statement, _, _ := strings.Cut(what[len(about):], ": ")
	statement = masked(statement)
	if m := absence.FindStringSubmatch(what); m != nil {
		statement = "absent " + m[1]
	} else if lack.MatchString(statement) {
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
			// Drop the unit of the quantity before it.
		default:
			words = append(words, word)
		}
	}
	return strings.Join(words, " ")
}
