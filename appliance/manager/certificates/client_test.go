package certificates

import (
	"strings"
	"testing"

	"github.com/mholt/acmez/v3/acme"
)

func TestDetail_KeepsTheLinkAtTheEndOfALongText(t *testing.T) {
	const link = "see https://ca.test/docs/rate-limits"
	got := detail(acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "too many certificates for " + strings.Repeat("a.test, ", 100) + link})
	if len(got) > maxDetail || !strings.HasPrefix(got, "too many") || !strings.HasSuffix(got, link+" (rateLimited)") {
		t.Errorf("got %q", got)
	}
}
