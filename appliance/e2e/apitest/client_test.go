package apitest

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"skep/admin/api/openapitest"
	"skep/appliance/e2e/nodetest"
)

// client sends requests to a node, and checks them and their responses against the description.
type client struct {
	t    *testing.T
	node *nodetest.Node
	cli  *nodetest.CLI
	// succeeded has the routes that have had a successful response. All clients share it.
	succeeded map[string]bool
}

// try sends a request such as "GET /skep/health". headers has names and values in turn.
func (c client) try(request, body string, headers ...string) (ok bool, reply string) {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://skep"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := c.send(req)
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	ok = resp.Status < http.StatusBadRequest
	description := openapitest.Load(c.t)
	if route := description.RouteOf(req); route != "" {
		if err := cmp.Or(description.CheckRequest(route, req, []byte(body)), description.CheckResponse(route, resp)); err != nil {
			c.t.Fatalf("%s differs from its description: %v\n%.2000s", request, err, resp.Body)
		}
		if ok {
			c.succeeded[route] = true
		}
	}
	return ok, string(resp.Body)
}

// send reads only the first of endless events, and nothing of a connection that was upgraded.
func (c client) send(req *http.Request) (openapitest.Response, error) {
	api := c.node.API()
	api.Timeout = nodetest.Timeout
	defer api.CloseIdleConnections()
	resp, err := api.Do(req)
	if err != nil {
		return openapitest.Response{}, err
	}
	defer resp.Body.Close()
	var body []byte
	if resp.Header.Get("Content-Type") == "text/event-stream" {
		body, err = bufio.NewReader(resp.Body).ReadBytes('\n')
	} else if resp.StatusCode != http.StatusSwitchingProtocols {
		body, err = io.ReadAll(resp.Body)
	}
	return openapitest.Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, err
}

// do repeats a request until it succeeds: the swarm may not have acted on the one before.
func (c client) do(request, body string, headers ...string) string {
	c.t.Helper()
	var ok bool
	var reply string
	if !nodetest.Eventually(func() bool {
		ok, reply = c.try(request, body, headers...)
		return ok
	}) {
		c.t.Fatalf("%s: %s", request, reply)
	}
	return reply
}

func (c client) get(paths ...string) {
	c.t.Helper()
	for _, path := range paths {
		c.do("GET "+path, "")
	}
}

// await reads a path until the response matches a regular expression, and returns its last group.
func (c client) await(path, pattern string) string {
	c.t.Helper()
	var reply string
	var match []string
	if !nodetest.Eventually(func() bool {
		reply = c.do("GET "+path, "")
		match = regexp.MustCompile(pattern).FindStringSubmatch(reply)
		return match != nil
	}) {
		c.t.Fatalf("%s never matched %s: %s", path, pattern, reply)
	}
	return match[len(match)-1]
}

// object returns a JSON object with one field.
func object(name, value string) string {
	text, _ := json.Marshal(map[string]string{name: value}) // cannot fail
	return string(text)
}
