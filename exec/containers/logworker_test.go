package containers_test

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/logline"
)

func TestLog_BlockingLosesNoLine(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	const lines = 10000
	socket := filepath.Join(w.dir, "syslog")
	r := request("count", fmt.Sprint(lines))
	r.HostConfig.LogConfig = container.LogConfig{Type: "syslog", Config: map[string]string{
		"syslog-address": "unix://" + socket, "mode": "blocking", "cache-max-size": "100k", "cache-max-file": "2", "cache-compress": "true",
	}}
	cannotRun(t, e, r, "failed to initialize logging driver")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	held := func() (string, net.Conn) {
		id := create(t, e, r)
		start(t, e, id)
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		eventually(t, "the container waits", func() bool {
			_, err := os.Stat(filepath.Join(w.dir, "containers", id, "logs", "hold"))
			return err == nil
		})
		return id, c
	}
	count := func(c net.Conn) (n int) {
		for in := bufio.NewScanner(c); in.Scan(); {
			if strings.Contains(in.Text(), fmt.Sprintf(": line %d x", n)) {
				n++
			}
		}
		return n
	}
	id, c := held()
	if err := e.Kill(t.Context(), id, ""); err != nil {
		t.Error(err)
	}
	if n := count(c); n == 0 || n == lines {
		t.Errorf("a container that was killed while it waited sent %d lines", n)
	}
	r.HostConfig.AutoRemove = true // which waits for the last lines
	_, c = held()
	if n := count(c); n != lines {
		t.Errorf("got %d lines in order, want %d", n, lines)
	}
	eventually(t, "removal", func() bool {
		list, err := e.List(t.Context(), true, false)
		return err == nil && len(list) == 2
	})
}

func TestLog_LocalIsCompressed(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("count", "3000")
	r.HostConfig.LogConfig = container.LogConfig{Type: "local", Config: map[string]string{"max-size": "100k", "max-file": "20"}}
	id := create(t, e, r)
	start(t, e, id)
	followed, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1, Follow: true})
	eventually(t, "compression", func() bool {
		b, _ := os.ReadFile(inspect(t, e, id).LogPath + ".1")
		return strings.HasPrefix(string(b), "\x1f\x8b")
	})
	if read, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1}); read != followed || strings.Count(read, "\n") != 3000 {
		t.Errorf("followed %d lines and read %d", strings.Count(followed, "\n"), strings.Count(read, "\n"))
	}
}

func TestLog_WaitsForACollectorThatIsStarting(t *testing.T) {
	e := newWorld(t).engine(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	succeed(t, err, l.Close())
	address := l.Addr().String()
	_, port, _ := net.SplitHostPort(address)
	app := request("out", "early")
	app.HostConfig.LogConfig = container.LogConfig{Type: "syslog", Config: map[string]string{"syslog-address": "tcp://" + address}}
	cannotRun(t, e, app, "connection refused")

	collector := request("deaf")
	collector.HostConfig.PortBindings = network.PortMap{network.MustParsePort("514"): {{HostPort: port}}}
	start(t, e, create(t, e, collector))
	start(t, e, create(t, e, app))
	l, err = net.Listen("tcp", address)
	succeed(t, err)
	defer l.Close()
	conn, err := l.Accept()
	succeed(t, err)
	defer conn.Close()
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "early") {
		t.Errorf("the collector got %q, %v", line, err)
	}
}
