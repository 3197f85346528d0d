package engine_test

import (
	"strings"
	"testing"
)

// Docker's integration tests assert these texts and statuses.
func TestErrors_HaveTheWordsThatDockersTestsAssert(t *testing.T) {
	n := newNode(t)
	n.start(t, "one", true, "sleep")
	for _, tt := range []struct {
		request, body string
		status        int
		text          string
	}{
		{"POST /containers/one/resize?w=1", "", 400, `invalid resize height "": invalid syntax`},
		{"POST /containers/one/resize?h=1&w=wide", "", 400, `invalid resize width "wide": invalid syntax`},
		{"POST /containers/one/resize?h=-100&w=1", "", 400, `invalid resize height "-100": value out of range`},
		{"POST /containers/one/resize?h=1&w=4294967296", "", 400, `invalid resize width "4294967296": value out of range`},
		{"POST /exec/none/resize?h=-1&w=1", "", 400, `invalid resize height "-1": value out of range`},
		{"POST /containers/create", "", 400, "invalid JSON: EOF"},
		{"POST /containers/create", "{}", 400, "config cannot be empty in order to create a container"},
		{"POST /networks/create", `{"Name":"host"}`, 403, "operation is not permitted on predefined host network"},
		{"GET /images/base/json?platform=windows/amd64", "", 404, "image with reference base was found but its platform (linux/"},
		{"POST /images/create?fromSrc=-&platform=%20%20", "", 400, "is an invalid OS component"},
		{"POST /images/create?fromSrc=-&platform=macos/arm64", "", 400, "operating system is not supported"},
		{"POST /images/create?fromSrc=-&platform=nintendo64", "", 400, "unknown operating system or architecture"},
	} {
		if status, body := n.call(t, tt.request, tt.body); status != tt.status || !strings.Contains(message(t, body), tt.text) {
			t.Errorf("%s:\n got %d %s\nwant %d %s", tt.request, status, body, tt.status, tt.text)
		}
	}
}
