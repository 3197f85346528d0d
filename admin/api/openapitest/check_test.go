package openapitest

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCheckResponse_RefusesWhatIsNotDescribed(t *testing.T) {
	const ca, audit, lines = "GET /skep/http/ca", "GET /skep/audit", "application/x-ndjson"
	for name, c := range map[string]struct {
		route, contentType, body string
		status                   int
		wantErr                  string
	}{
		"as described":       {route: ca, body: `{"Certificate": ""}`},
		"an error":           {route: ca, status: 404, body: `{"message": "none"}`},
		"no body":            {route: "POST /skep/format/raise"},
		"a stream":           {route: audit, contentType: lines, body: "{}\n{}\n"},
		"undeclared field":   {route: ca, body: `{"Certificate": "", "Key": ""}`, wantErr: "'Key' not allowed"},
		"undeclared, nested": {route: "GET /skep/volumes", body: `[{"Move": {"Key": ""}}]`, wantErr: "'Key' not allowed"},
		"missing field":      {route: ca, body: `{}`, wantErr: "missing property"},
		"wrong type":         {route: ca, body: `{"Certificate": 1}`, wantErr: "want string"},
		"wrong time":         {route: "GET /skep/revocations", body: `{"bob": "today"}`, wantErr: "date-time"},
		"wrong status":       {route: ca, status: 201, wantErr: "status 201"},
		"wrong content type": {route: ca, contentType: "text/plain", wantErr: "text/plain"},
		"wrong error":        {route: ca, status: 500, body: `{"error": ""}`, wantErr: "'error' not allowed"},
		"missing body":       {route: ca, wantErr: "EOF"},
		"unexpected body":    {route: "POST /skep/format/raise", body: `{}`, wantErr: "not described"},
		"wrong second line":  {route: audit, contentType: lines, body: "{}\n[]\n", wantErr: "want object"},
		"wrong event":        {route: "GET /skep/overview", contentType: eventsType, body: "data: 1\n\n", wantErr: "got number"},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, c.wantErr, Load(t).CheckResponse(c.route, Response{
				Status: cmp.Or(c.status, http.StatusOK),
				Header: http.Header{"Content-Type": {cmp.Or(c.contentType, jsonType)}},
				Body:   []byte(c.body),
			}))
		})
	}
}

func TestCheckRequest_RefusesWhatIsNotDescribed(t *testing.T) {
	d := Load(t)
	for name, c := range map[string]struct{ query, body, wantErr string }{
		"as described":         {query: "node=w1", body: `{}`},
		"undeclared parameter": {query: "all=1", body: `{}`, wantErr: `"all" is not described`},
		"undeclared field":     {body: `{"Path": "/"}`, wantErr: "'Path' not allowed"},
		"missing body":         {wantErr: "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			req := httptest.NewRequest(http.MethodPost, "/v1.51/skep/host-paths?"+c.query, nil)
			req.Header.Set("Content-Type", jsonType)
			expect(t, c.wantErr, d.CheckRequest(d.RouteOf(req), req, []byte(c.body)))
		})
	}
}

// expect wants an error that contains wantErr, or none if that is empty.
func expect(t *testing.T, wantErr string, err error) {
	t.Helper()
	switch {
	case wantErr == "" && err != nil:
		t.Error(err)
	case wantErr != "" && (err == nil || !strings.Contains(err.Error(), wantErr)):
		t.Errorf("got %v, want an error with %q", err, wantErr)
	}
}
