package plaintext_test

import (
	"testing"

	"skep/store/plaintext"
)

func TestNormalize_GoesByTheByteOrderMarkAlone(t *testing.T) {
	for _, tt := range []struct{ name, in, want string }{
		{"empty", "", ""},
		{"line endings", "a\r\nb\rc\n", "a\nb\nc\n"},
		{"UTF-8 with a mark", "\ufeffü\r\n", "ü\n"},
		{"UTF-16, little endian", "\xff\xfe\xfc\x00\r\x00\n\x00", "ü\n"},
		{"UTF-16, big endian", "\xfe\xff\x00\xfc\x00\n", "ü\n"},
		{"zero bytes", "a\x00b\x00", "a\x00b\x00"},
		{"Latin-1", "B\xfcro", "B\xfcro"},
	} {
		if got := string(plaintext.Normalize([]byte(tt.in))); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
