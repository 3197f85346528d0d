package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"skep/admin/api"
)

func TestDecode_RefusesADryRunThatItWouldIgnore(t *testing.T) {
	for _, tt := range []struct {
		target, body string
		refused      bool
	}{
		{target: "/skep/node-file", body: `{"DryRun":true}`},
		{target: "/skep/node-file", body: `{"dry-run":true}`, refused: true},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, tt.target, strings.NewReader(tt.body))
		r.Pattern = "POST " + r.URL.Path
		if _, err := api.Decode[api.NodeFileChange](r); (err != nil) != tt.refused {
			t.Errorf("%s with %s: got the error %v", tt.target, tt.body, err)
		}
	}
}
