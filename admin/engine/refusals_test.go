package engine_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"skep/admin"
	"skep/admin/engine"
)

func TestRefusals_ComeAtOnceAndKeepTheConnection(t *testing.T) {
	upload := make([]byte, 2*admin.MaxBody)
	for role, requests := range map[admin.Role]map[string]string{
		admin.Viewer: {"POST /images/load": "403 access denied"},
		admin.Admin: {
			"POST /plugins/create?name=x":        "501 plugins are not supported",
			"POST /plugins/team/x:1/enable":      "501 plugins are not supported",
			"DELETE /plugins/x":                  "501 plugins are not supported",
			"GET /plugins/x/json":                "404 plugin \"x\" not found",
			"POST /containers/x/checkpoints":     "501 checkpoints are not supported",
			"DELETE /containers/x/checkpoints/y": "501 checkpoints are not supported",
			"PUT /volumes/x":                     "501 updating volumes is not supported",
			"POST /images/load?platform=a/b/c/d": "400 invalid platform",
			"POST /v1.99/images/load":            "400 client version 1.99 is too new",
			"POST /nowhere":                      "404 page not found",
		},
	} {
		n := newNode(t)
		n.role = role
		c, err := net.Dial("unix", n.socket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(30 * time.Second))
		replies := bufio.NewReader(c)
		for request, want := range requests {
			fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", request, len(upload))
			resp, err := http.ReadResponse(replies, nil)
			if err != nil {
				t.Fatalf("%s: %v", request, err)
			}
			text, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if got := fmt.Sprintf("%d %s", resp.StatusCode, message(t, string(text))); err != nil || resp.Close || !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %s, %v, close %v; want %s", request, got, err, resp.Close, want)
			}
			if _, err := c.Write(upload); err != nil {
				t.Fatalf("%s: %v", request, err)
			}
		}
	}
}

func TestGenericResources_AreForAdmins(t *testing.T) {
	m := initialised(t)
	n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
	n.role = admin.Operator
	const gpu = `{"TaskTemplate":{"Resources":{"Reservations":{"GenericResources":[{"DiscreteResourceSpec":{"Kind":"gpu","Value":1}}]}}}}`
	if status, text := n.call(t, "POST /services/create", merged(t, ordinaryService, gpu)); status != http.StatusForbidden || !strings.Contains(text, "generic resource") {
		t.Error("got", status, text)
	}
}
