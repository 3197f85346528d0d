package plaintext

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode converts a text that starts with a byte-order mark to UTF-8, without the mark. Other data is not changed.
func Decode(b []byte) []byte {
	b, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), b) // it replaces what is invalid
	return b
}

// Normalize is [Decode], and also converts all line endings to line feeds.
func Normalize(b []byte) []byte {
	b = bytes.ReplaceAll(Decode(b), []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}

// InvalidLine returns the number of the first line that is not UTF-8, or 0. The YAML parser refuses such a line without
// naming it.
func InvalidLine(b []byte) int {
	return 1 + slices.IndexFunc(bytes.Split(b, []byte("\n")), func(line []byte) bool { return !utf8.Valid(line) })
}
