package cli

import "testing"

func TestBackupKeyIn_OpensExistingBackups(t *testing.T) {
	for file, want := range map[string]string{
		"":                          "",
		" a\r\nb\r\n":               "a\nb",
		"\ufeffab\n":                "ab",
		"\ufeffab":                  "ab",
		"\xff\xfea\x00\r\x00\n\x00": "a",
		"a\x00b\x00":                "ab",
		"\x00a\x00b":                "ab",
		"\x00\x00\xfc\x01":          "\x00\x00\xfc\x01",
		"\xff\xfeodd":               "\xff\xfeodd",
	} {
		if got := backupKeyIn(file); got != want {
			t.Errorf("%q: got %q, want %q", file, got, want)
		}
	}
}
