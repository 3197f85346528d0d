package plaintext_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"skep/store/plaintext"
)

func TestShorten_KeepsBothEnds(t *testing.T) {
	const link = "see https://ca.test/docs/rate-limits"
	for limit := 100; limit < 104; limit++ {
		got := plaintext.Shorten("too many orders: "+strings.Repeat("木", 500)+link, limit)
		if len(got) > limit || !utf8.ValidString(got) || !strings.HasPrefix(got, "too many orders") || !strings.HasSuffix(got, link) {
			t.Errorf("%d bytes: %q", limit, got)
		}
	}
	if got := plaintext.Shorten(link, len(link)); got != link {
		t.Errorf("a text that fits became %q", got)
	}
}
