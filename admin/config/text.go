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

// Undecorated blanks the lines that have no meaning but make the YAML parser fail: the code fences of a Markdown page,
// the directive with the version, and blank lines or comments that start with a tab. Stored node files and stack files
// may have them.
func Undecorated(b []byte) []byte {
	var out bytes.Buffer
	for line := range bytes.Lines(b) {
		text := bytes.TrimSpace(line)
		blank := line[0] == '\t' && (len(text) == 0 || text[0] == '#')
		if blank || bytes.HasPrefix(line, []byte("```")) || bytes.HasPrefix(line, []byte("%YAML 1.")) {
			line = []byte("\n")
		}
		out.Write(line)
	}
	return out.Bytes()
}

// yamlText prepares a node file for the YAML parser. The lines keep their numbers.
func yamlText(b []byte) (out []byte) {
	for line := range bytes.Lines(Undecorated(b)) {
		out = append(out, spaced(line)...)
	}
	return out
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
