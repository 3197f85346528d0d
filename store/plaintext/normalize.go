package plaintext

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// Normalize converts a text to UTF-8 with line feeds. Editors and shells also save texts with a
// byte-order mark, in UTF-16, or with carriage returns. Other data is not changed.
func Normalize(b []byte) []byte {
	switch order := byteOrder(b); {
	case order != nil:
		b = fromUTF16(b, order)
	default:
		b = bytes.TrimPrefix(b, []byte("\ufeff"))
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}

// byteOrder returns the byte order of a text in UTF-16, and nil for any other text. If there
// is no byte-order mark, the zero byte of the first letter shows the order: UTF-8 has none.
func byteOrder(b []byte) binary.ByteOrder {
	switch {
	case len(b) < 2 || len(b)%2 != 0:
		return nil
	case b[0] == 0xff && b[1] == 0xfe, b[0] != 0 && b[1] == 0:
		return binary.LittleEndian
	case b[0] == 0xfe && b[1] == 0xff, b[0] == 0 && b[1] != 0:
		return binary.BigEndian
	}
	return nil
}

func fromUTF16(b []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	return bytes.TrimPrefix([]byte(string(utf16.Decode(units))), []byte("\ufeff"))
}
