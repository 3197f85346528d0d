package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"skep/store/object"
)

// A problem is identified by codes: see [Problem.Key]. Whether an accepted one has changed shows in the values that
// fill its kind's sentence, such as a path or an error. The rest of the sentence may differ between the release that
// stored the acceptance and the one that reports the problem.

// unchanged reports whether p, which has the key of a, still says what the user has accepted.
func unchanged(a object.Acceptance, p Problem) bool {
	if statement(p) == a.Statement {
		return true
	}
	accepted, present := ownText(a.What, a.Node), ownText(p.What, p.Node)
	acceptedValues, acceptedFits := valuesIn(accepted, p.Kind)
	presentValues, presentFits := valuesIn(present, p.Kind)
	// Only a text in this release's wording can be taken apart. Its values are then looked for in the other one.
	switch {
	case acceptedFits == presentFits:
		return false // nothing shows that the wording differs, so the values do
	case presentFits:
		return mentions(accepted, presentValues)
	}
	return mentions(present, acceptedValues)
}

// placeholder matches the places for values in a [Definition.Sentence].
var placeholder = regexp.MustCompile(`\{\}|%[a-z]`)

// valuesIn returns the values and the reason in text. fits is false unless text has this release's sentence for kind.
func valuesIn(text string, kind Kind) (values string, fits bool) {
	all := Kinds()
	i := slices.IndexFunc(all, func(d Definition) bool { return d.Kind == kind })
	if i < 0 {
		return "", false // a newer node has reported it
	}
	var fixed []string
	for _, part := range placeholder.Split(all[i].Sentence, -1) {
		fixed = append(fixed, regexp.QuoteMeta(part))
	}
	match := regexp.MustCompile(`(?s)^` + strings.Join(fixed, `(.*?)`) + `(?:: (.*))?$`).FindStringSubmatch(text)
	if match == nil {
		return "", false
	}
	return strings.Join(match[1:], " "), true
}

// mentions reports whether text has all the steady words of values.
func mentions(text, values string) bool {
	bare := strings.NewReplacer("(", "", ")", "") // brackets around a value are wording
	words := steadyWords(bare.Replace(text))
	return !slices.ContainsFunc(steadyWords(bare.Replace(values)), func(w string) bool { return !slices.Contains(words, w) })
}

// statement returns a hash of the first steady words of a problem's text. Acceptances store it, and managers of 1.0.0
// go by it alone, so the result must not change.
func statement(p Problem) string {
	const maxWords = 24 // a prefix changes where a long text is truncated
	words := steadyWords(ownText(p.What, p.Node))
	sum := sha256.Sum256([]byte(strings.Join(words[:min(len(words), maxWords)], " ")))
	return hex.EncodeToString(sum[:8])
}

// ownText returns a problem's text in a form that is the same on every node. In the report of another node, the text
// has a prefix with that node's name, may end with the report's age, and is truncated.
func ownText(what, node string) string {
	what = strings.TrimPrefix(reportAge.ReplaceAllString(what, ""), "node "+node+": ")
	return Shorten([]Problem{{What: what}})[0].What
}

// steadyWords leaves out the words that vary while a problem stays the same: numbers, their units, and singular or
// plural forms.
func steadyWords(text string) (words []string) {
	for word := range strings.FieldsSeq(text) {
		varies := strings.ContainsFunc(word, unicode.IsDigit) || unit.MatchString(word) || slices.Contains([]string{"B", "is", "are", "has", "have"}, word)
		if !varies {
			words = append(words, strings.TrimRight(word, "s,;:"))
		}
	}
	return words
}
