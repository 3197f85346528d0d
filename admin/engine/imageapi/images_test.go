package imageapi

import (
	"testing"
)

func TestWithTag_FailsInDockersWords(t *testing.T) {
	for _, tt := range []struct{ name, tag, want string }{
		{"a b", "1", "invalid reference format"},
		{"app", "-1", "invalid tag format"},
		{"app", "sha256:short", "invalid tag format"},
	} {
		if _, err := withTag(tt.name, tt.tag); err == nil || err.Error() != tt.want {
			t.Errorf("%q, %q: %v, want %s", tt.name, tt.tag, err, tt.want)
		}
	}
}
