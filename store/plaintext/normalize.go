package plaintext

import (
	"bytes"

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
