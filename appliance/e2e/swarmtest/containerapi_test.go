package swarmtest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"skep/appliance/e2e/nodetest"
)

func contains(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("got %q, want %q in it", got, part)
		}
	}
}

func dialAPI(t *testing.T, n *nodetest.Node) *net.UnixConn {
	t.Helper()
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: n.Path("skep.sock")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(nodetest.Timeout))
	return c
}

// beginRequest sends "METHOD /path", and returns the body of the reply as soon as it begins.
// rest is more headers, an empty line, and what follows.
func beginRequest(t *testing.T, n *nodetest.Node, request, rest string) io.Reader {
	t.Helper()
	c := dialAPI(t, n)
	fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: skep\r\nContent-Type: application/json\r\n%s", request, rest)
	resp, err := http.ReadResponse(bufio.NewReader(c), nil) //nolint:bodyclose // its connection is closed
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode >= 300 {
		t.Fatalf("%s: %s %s", request, resp.Status, restOf(t, resp.Body))
	}
	return resp.Body
}

func restOf(t *testing.T, r io.Reader) string {
	t.Helper()
	b, err := io.ReadAll(io.LimitReader(r, 1<<20))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func answerOf(t *testing.T, n *nodetest.Node, request, body string) string {
	t.Helper()
	return restOf(t, beginRequest(t, n, request, fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body)))
}

// TestContainerAPI sends what other clients than the docker command line do.
func TestContainerAPI(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "n1", nodetest.File)
	n.Start(t)
	n.CLI(t, dockerCLI(t)).LoadBusybox()
	create := func(t *testing.T, request, body string) string {
		t.Helper()
		var made struct{ ID string }
		if err := json.Unmarshal([]byte(answerOf(t, n, request, body)), &made); err != nil {
			t.Fatal(err)
		}
		return made.ID
	}
	run := func(t *testing.T, script, more string) string {
		t.Helper()
		path := "/containers/" + create(t, "POST /containers/create", `{"Image":"busybox","OpenStdin":true,"Cmd":["sh","-c","`+script+`"]`+more+`}`)
		answerOf(t, n, "POST "+path+"/start", "")
		return path
	}
	printed := func(t *testing.T, c, text string) {
		t.Helper()
		eventually(t, text, func() bool { return strings.Contains(answerOf(t, n, "GET "+c+"/logs?stdout=1&tail=1", ""), text) })
	}
	const frame = "\x01\x00\x00\x00\x00\x00\x00"

	t.Run("the body of an attach is not input", func(t *testing.T) {
		for _, body := range []string{"Content-Length: 2\r\n\r\n{}", "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"} {
			out := beginRequest(t, n, "POST "+run(t, "head -n 1", "")+"/attach?stream=1&stdin=1&stdout=1", body+"hi\n")
			contains(t, restOf(t, out), frame+"\x03hi\n")
		}
	})
	t.Run("websocket", func(t *testing.T) {
		c := "/containers/" + create(t, "POST /containers/create", `{"Image":"busybox","OpenStdin":true,"Cmd":["sh","-c","echo first >&2; head -n 1"]}`)
		cfg, err := websocket.NewConfig("ws://skep"+c+"/attach/ws?stream=1&stdin=1&stdout=1&stderr=1", "http://localhost")
		if err != nil {
			t.Fatal(err)
		}
		ws, err := websocket.NewClient(cfg, dialAPI(t, n))
		if err != nil {
			t.Fatal(err)
		}
		answerOf(t, n, "POST "+c+"/start", "")
		fmt.Fprintln(ws, "second")
		contains(t, restOf(t, ws), "first\n", "second\n")
	})
	t.Run("a removal does not wait for a stop", func(t *testing.T) {
		c := run(t, "trap 'echo stopping' TERM; echo ready; sleep 1000 & wait; wait", "")
		printed(t, c, "ready")
		fmt.Fprintf(dialAPI(t, n), "POST %s/stop?t=1000 HTTP/1.1\r\nHost: skep\r\n\r\n", c)
		printed(t, c, "stopping")
		answerOf(t, n, "DELETE "+c+"?force=1", "")
	})
	t.Run("wait returns under a restart policy", func(t *testing.T) {
		c := run(t, "exit 3", `,"HostConfig":{"RestartPolicy":{"Name":"always"}}`)
		contains(t, answerOf(t, n, "POST "+c+"/wait", ""), `"StatusCode":3`)
		contains(t, answerOf(t, n, "POST "+c+"/update", `{"RestartPolicy":{"Name":"no"}}`), `{"Warnings":[]}`)
		eventually(t, "its end", func() bool { return strings.Contains(answerOf(t, n, "GET "+c+"/json", ""), `"Status":"exited"`) })
	})
	quiet := run(t, "echo once; sleep 1000", `,"Env":["FOO"],"HostConfig":{"Ulimits":[{"Name":"nofile","Soft":77,"Hard":88}]}`)
	t.Run("an exec has the ulimits, and frames as its start says", func(t *testing.T) {
		for _, tt := range [][3]string{
			{"true", `{"Tty":false}`, frame + "\x0277"}, {"false", `{"Tty":true}`, "77"}, {"false", `{"ConsoleSize":[24,80]}`, frame + "\x0277"},
		} {
			id := create(t, "POST "+quiet+"/exec", `{"Tty":`+tt[0]+`,"AttachStdout":true,"Cmd":["sh","-c","printf $(ulimit -n)"]}`)
			if got := answerOf(t, n, "POST /exec/"+id+"/start", tt[1]); got != tt[2] {
				t.Errorf("%q: got %q", tt, got)
			}
		}
	})
	t.Run("logs end", func(t *testing.T) {
		printed(t, quiet, "once")
		until := time.Now().Add(100 * time.Millisecond)
		contains(t, answerOf(t, n, fmt.Sprintf("GET %s/logs?stdout=1&follow=1&until=%d.%09d", quiet, until.Unix(), until.Nanosecond()), ""), "once")
		c := run(t, "yes", "")
		printed(t, c, "y")
		if got := answerOf(t, n, "GET "+c+"/logs?stdout=1&tail=1", ""); got != frame+"\x02y\n" {
			t.Errorf("got %.100q", got)
		}
		answerOf(t, n, "DELETE "+c+"?force=1", "")
	})
	contains(t, answerOf(t, n, "GET "+quiet+"/json", ""), `"Runtime":"runc"`, `"ShmSize":67108864`, `"IpcMode":"private"`, `"/proc/kcore"`, `"FOO"`)
	t.Run("networks of the swarm", func(t *testing.T) {
		answerOf(t, n, "POST /networks/create", `{"Name":"front","Driver":"overlay","Attachable":true}`)
		create(t, "POST /containers/create?name=box", `{"Image":"busybox","Cmd":["sleep","1000"],"HostConfig":{"NetworkMode":"front"}}`)
		const connect = `{"Container":"box","EndpointConfig":{"Aliases":["other"]}}`
		answerOf(t, n, "POST /networks/front/connect", connect)
		answerOf(t, n, "POST /containers/box/start", "")
		contains(t, answerOf(t, n, "GET /containers/box/json", ""), `"other"`)
		answerOf(t, n, "POST /networks/front/disconnect", `{"Container":"box"}`)
		if got := answerOf(t, n, "GET /networks/front", ""); strings.Contains(got, `"box"`) {
			t.Errorf("after the disconnect: %s", got)
		}
		answerOf(t, n, "POST /networks/front/connect", connect)
		answerOf(t, n, "POST /swarm/leave?force=1", "")
		contains(t, answerOf(t, n, "GET /containers/box/json", ""), `"Networks":{}`)
		answerOf(t, n, "DELETE /containers/box?force=1", "")
	})
	answerOf(t, n, "DELETE "+quiet+"?force=1", "")
}
