package registry_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"skep/exec/registry"
)

func TestSearch_AsksTheRegistryOfTheTerm(t *testing.T) {
	for _, tt := range []struct {
		term   string
		status int // 0: no answer
		want   string
	}{
		{"library/a b", 200, "[@https://index.docker.io/v1/search?n=1&q=a+b] 1 <nil>"},
		{"team/app", 200, "[@https://index.docker.io/v1/search?n=1&q=team%2Fapp] 1 <nil>"},
		{"own.example/app", 200, "[me@https://own.example/v1/search?n=1&q=app] 1 <nil>"},
		{"own.example/app", 0, "[me@https://own.example/v1/search?n=1&q=app] 0 search own.example"},
		{"own.example/app", 404, "registry own.example does not support search"},
		{"own.example/app", 401, "docker login"},
		{"https://own.example/app", 200, "[] 0 invalid search term"},
	} {
		var requests []string
		c := registry.New(registry.Config{
			Hosts: []registry.Host{{Host: "own.example", Username: "me", Password: "sesame"}},
			Transport: transport(func(r *http.Request) (*http.Response, error) {
				user, _, _ := r.BasicAuth()
				if requests = append(requests, user+"@"+r.URL.String()); tt.status == 0 {
					return nil, io.EOF
				}
				return &http.Response{StatusCode: tt.status, Body: io.NopCloser(strings.NewReader(`{"results":[{"name":"a"},{"name":"b"}]}`))}, nil
			}),
		})
		found, err := c.Search(t.Context(), tt.term, 1, nil)
		if got := fmt.Sprintln(requests, len(found), err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.term, got, tt.want)
		}
	}
}
