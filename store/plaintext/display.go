package plaintext

import (
	"regexp"
	"strings"
	"unicode"
)

// colours matches the sequences with which programs colour their logs.
var colours = regexp.MustCompile(`\x1b\[[0-9;:]*[mK]`)

// Defuse returns a foreign text without the control characters that could command a terminal. Line feeds and tabs stay.
func Defuse(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return '?'
		}
		return r
	}, colours.ReplaceAllString(strings.ToValidUTF8(text, "?"), ""))
}

// Shorten limits a message to a number of bytes. It cuts out the middle, because an error ends with its cause, or with a
// link to the remedy.
func Shorten(message string, limit int) string {
	const gap = " ... "
	if len(message) <= limit {
		return message
	}
	end := (limit - len(gap)) / 2
	start := limit - len(gap) - end
	return strings.ToValidUTF8(message[:start]+gap+message[len(message)-end:], "")
}
