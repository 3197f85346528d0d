package config

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"skep/store/plaintext"
)

// yamlText removes what has no meaning in a node file but makes the YAML parser fail: the
// directive with the version, tabs on empty lines, and the code fences of a Markdown page.
// The lines keep their numbers.
func yamlText(b []byte) []byte {
	var out bytes.Buffer
	prolog := true
	for line := range bytes.Lines(b) {
		text := bytes.TrimSpace(line)
		comment := len(text) == 0 || text[0] == '#'
		prolog = prolog && (comment || text[0] == '%')
		switch {
		case prolog && bytes.HasPrefix(line, []byte("%YAML 1.")), comment && line[0] == '\t', bytes.HasPrefix(line, []byte("```")):
			out.WriteByte('\n')
		default:
			out.Write(spaced(line))
		}
	}
	return out.Bytes()
}

// spaced replaces the no-break spaces around a key, which web pages and word processors
// insert, by spaces.
func spaced(line []byte) []byte {
	const other = "\u00a0"
	if !bytes.Contains(line, []byte(other)) {
		return line
	}
	key := bytes.IndexFunc(line, func(r rune) bool { return r != ' ' && r != '-' && r != '\u00a0' })
	if key < 0 {
		return line
	}
	end := key + bytes.IndexByte(line[key:], ':') + 1
	if end == key || bytes.ContainsAny(line[key:end], `"'# `) {
		end = key // there is no key
	}
	value := line[end:]
	if end > key {
		value = bytes.TrimLeftFunc(value, unicode.IsSpace)
	}
	plain := bytes.ReplaceAll(line[:len(line)-len(value)], []byte(other), []byte(" "))
	return append(plain, value...)
}

// tabbed returns the number of the first line, from the given one on, that is indented with a
// tab, or 0.
func tabbed(b []byte, from int) int {
	number := 0
	for line := range bytes.Lines(b) {
		number++
		indent := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]
		if number >= from && bytes.Contains(indent, []byte("\t")) {
			return number
		}
	}
	return 0
}

// unreadable returns a problem for the first byte that is not UTF-8 or is a control character.
func unreadable(b []byte) (Problem, bool) {
	for i := 0; i < len(b); {
		r, size := utf8.DecodeRune(b[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return problemAt(b, i, fmt.Sprintf("the byte 0x%02x is not UTF-8; save the file as UTF-8", b[i])), true
		case r < ' ' && r != '\t' && r != '\n', r == 0x7f:
			return problemAt(b, i, fmt.Sprintf("the control character 0x%02x is not text; remove it", b[i])), true
		}
		i += size
	}
	return Problem{}, false
}

// CheckText returns an error with the position of the first byte that is neither text in
// UTF-8 nor in UTF-16.
func CheckText(name string, b []byte) error {
	if p, found := unreadable(plaintext.Normalize(b)); found {
		return &Error{Name: name, Problems: []Problem{p}}
	}
	return nil
}

// problemAt returns a problem with the line and the column of an offset.
func problemAt(b []byte, offset int, text string) Problem {
	line := bytes.LastIndexByte(b[:offset], '\n') + 1
	return Problem{
		Line:   1 + bytes.Count(b[:offset], []byte("\n")),
		Column: 1 + utf8.RuneCount(b[line:offset]),
		Text:   text,
	}
}

// joinToken finds the join token in a text. The text may be the token, with or without
// quotes, or the whole command that docker swarm join-token prints.
func joinToken(text string) (string, error) {
	const length = len("SWMTKN-1-") + 50 + len("-") + 25
	var found string
	for _, word := range strings.FieldsFunc(text, func(r rune) bool {
		return r != '-' && (r < '0' || r > '9') && (r|0x20 < 'a' || r|0x20 > 'z')
	}) {
		switch {
		case !strings.HasPrefix(word, tokenPrefix) || word == found:
		case found != "":
			return "", errors.New("found two join tokens; expected one")
		case len(word) != length:
			return "", fmt.Errorf("invalid join token: it has %d characters; want %d, on one line", len(word), length)
		default:
			found = word
		}
	}
	const want = "expected the output of 'docker swarm join-token -q', " + tokenPrefix + "1-…"
	switch {
	case found != "":
		return found, nil
	case strings.TrimSpace(text) == "":
		return "", errors.New("empty; " + want)
	}
	return "", errors.New("invalid join token: " + want)
}

// IsEmpty reports whether a node file has nothing but comments.
func IsEmpty(text []byte) bool {
	for line := range bytes.Lines(plaintext.Normalize(text)) {
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' && string(line) != "---" {
			return false
		}
	}
	return true
}
