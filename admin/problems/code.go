package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"skep/store/object"
)

// An acknowledged problem opens again when it changes. [Problem.Key] says which problem it is, and [Problem.Code] what
// state it is in. Neither depends on the sentence of its kind, but the code depends on the words of the reason.

// currentWording is the version of those words. Increase it in a version that rewords reasons, or the errors that they
// quote. Otherwise the upgrade would cancel the users' acknowledgements.
const currentWording = 2

// hasChanged reports whether p, which has the key of a, is known to differ from what the user has acknowledged. A code from
// another wording cannot show that.
func hasChanged(a object.Acknowledgement, p Problem) bool {
	return a.Wording == currentWording && a.Code != p.Code
}

// codeWith returns a code that also depends on values, such as a path or an error, but not on their numbers.
func codeWith(code string, values ...any) string {
	words := []string{code}
	for _, v := range values {
		words = append(words, steadyWords(fmt.Sprint(v))...)
	}
	return hashWords(words)
}

func hashWords(words []string) string {
	const maxWords = 24 // long errors are truncated, and not always at the same word
	sum := sha256.Sum256([]byte(strings.Join(words[:min(len(words), maxWords)], " ")))
	return hex.EncodeToString(sum[:8])
}

// unit matches a word that changes with the quantity before it.
var unit = regexp.MustCompile(`^([kKMGT]i?B|(second|minute|hour|day|week)s?)[,;)]?$`)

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
