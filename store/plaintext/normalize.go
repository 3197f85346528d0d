package plaintext

import (
	"bytes"

	"golang.org/x/text/encoding/unicode"
)

// Normalize converts a text to UTF-8 with line feeds. Editors and shells also save texts with a
// byte-order mark, in UTF-16, or with carriage returns. Other data is not changed.
func Normalize(b []byte) []byte {
	if order, ok := byteOrder(b); ok {
		b, _ = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(b) // it replaces what is invalid
	}
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}

// byteOrder returns the byte order of a text in UTF-16, and false for any other text. If there
// is no byte-order mark, the zero byte of the first letter shows the order: UTF-8 has none.
func byteOrder(b []byte) (order unicode.Endianness, ok bool) {
	switch {
	case len(b) < 2 || len(b)%2 != 0:
	case b[0] == 0xff && b[1] == 0xfe, b[0] != 0 && b[1] == 0:
		return unicode.LittleEndian, true
	case b[0] == 0xfe && b[1] == 0xff, b[0] == 0 && b[1] != 0:
		return unicode.BigEndian, true
	}
	return order, false
}
