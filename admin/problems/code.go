package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"skep/store/object"
)

// An accepted problem opens again when it changes. [Problem.Key] says which problem it is, and [Problem.Code] what
// state it is in. Neither depends on the sentence of its kind. The code does depend on the words of the reason: see
// reworded.go before you change those.

// unchanged reports whether p, which has the key of a, is still what the user has accepted.
func unchanged(a object.Acceptance, p Problem) bool {
	if a.Code == "" || p.Code == "" { // from a version before 1.1.0
		return a.Statement == statement(p)
	}
	return a.Code == p.Code
}

// codeWith returns a code that also depends on values, such as a path or an error, but not on their numbers.
func codeWith(code string, values ...any) string {
	words := []string{code}
	for _, v := range values {
		words = append(words, steadyWords(fmt.Sprint(v))...)
	}
	return hashWords(words)
}

// statement returns a hash of a problem's text. Version 1.0.0 stores and compares it in place of a code, so the result
// must not change.
func statement(p Problem) string { return hashWords(steadyWords(ownText(p.What, p.Node))) }

func hashWords(words []string) string {
	const maxWords = 24 // long errors are truncated, and not always at the same word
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
