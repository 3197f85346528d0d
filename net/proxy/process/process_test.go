package process

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/net/link/linktest"
	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
	"skep/net/publish"
	"skep/store/needs"
)

func TestMain(m *testing.M) {
	if code, taken := Main(context.Background()); taken {
		os.Exit(code) //nolint:forbidigo // the test program is also the proxy
	}
	linktest.Main(m)
}

// node is a Supervisor that runs.
type node struct {
	*Supervisor
	pid  atomic.Int64 // of the last proxy that it has started
	stop func()
}

func newNode(t *testing.T, dir string) *node {
	t.Helper()
	needs.Root(t)
	n := &node{}
	n.Supervisor = New(Config{RunDir: dir, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Confine: func(pid int) error {
		n.pid.Store(int64(pid))
		return nil
	}})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(func() {
		n.stop()
		if err := n.Destroy(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *node) set(t *testing.T, c proxy.Config) int {
	t.Helper()
	if err := n.Set(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	return int(n.pid.Load())
}

// site returns a Config whose backend is in a namespace of its own.
func site(t *testing.T, h http.HandlerFunc) proxy.Config {
	t.Helper()
	needs.Root(t)
	path := filepath.Join(t.TempDir(), "ns")
	if err := link.Create(path, link.Loopback); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = link.Remove(path) })
	c := pt.Config(pt.Route("a.test", "/", backendIn(t, path, h)))
	c.Namespace = path
	return c
}

func backendIn(t *testing.T, namespace string, h http.HandlerFunc) netip.AddrPort {
	t.Helper()
	var l net.Listener
	if err := link.Within(namespace, func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return pt.Serve(t, l, &http.Server{Handler: h})
}

func gone(pid int) func() bool { return func() bool { return unix.Kill(pid, 0) != nil } }

// load sends requests that no client repeats, on kept and new connections. Its result waits for some more.
func load(t *testing.T) (progress func()) {
	t.Helper()
	var clients sync.WaitGroup
	var counts [3]atomic.Int64
	var stopped atomic.Bool
	for i := range counts {
		c := pt.Client(t, i == 2)
		clients.Go(func() {
			for ; !stopped.Load(); counts[i].Add(1) {
				r := pt.Must(http.NewRequest(http.MethodPost, "https://a.test/", strings.NewReader("x")))
				r.Close = i == 0
				if got := pt.Do(c, r); !strings.HasPrefix(got, "ok") {
					t.Errorf("client %d: %s", i, got)
				}
			}
		})
	}
	t.Cleanup(func() {
		stopped.Store(true)
		clients.Wait()
	})
	return func() {
		for i := range counts {
			want := counts[i].Load() + 10
			pt.Await(t, "requests go on", func() bool { return counts[i].Load() >= want })
		}
	}
}

func TestProxy_HasNoPrivileges(t *testing.T) {
	c := site(t, pt.Says("ok"))
	pid := newNode(t, t.TempDir()).set(t, c)
	pt.Equal(t, "answer", pt.Get(pt.Client(t, true), "https://a.test/"), "ok")
	ids := strings.Repeat(fmt.Sprint("\t", User), 4) + "\n"
	for _, thread := range pt.Must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))) {
		status := string(pt.Must(os.ReadFile(thread)))
		for _, want := range []string{"Uid:" + ids, "Gid:" + ids, "Groups:\t \n", "CapPrm:\t0000000000000000", "CapEff:\t0000000000000000", "NoNewPrivs:\t1"} {
			if !strings.Contains(status, want) {
				t.Errorf("no %q in %s", want, status)
			}
		}
	}
	var st unix.Stat_t
	if err := unix.Stat(fmt.Sprintf("/proc/%d/mem", pid), &st); err != nil || st.Uid != 0 {
		t.Errorf("it is dumpable: %v", err)
	}
	pt.Equal(t, "files", len(pt.Must(os.ReadDir(fmt.Sprintf("/proc/%d/root", pid)))), 0)
	pt.Equal(t, "namespace", pt.Must(fileID(fmt.Sprintf("/proc/%d/ns/net", pid))), pt.Must(fileID(c.Namespace)))
}

func TestProxy_OutlivesItsNodeAndIsTakenOver(t *testing.T) {
	c, dir := site(t, pt.Says("ok")), t.TempDir()
	for port := range uint16(maxSockets + 10) {
		c.Relays = append(c.Relays, proxy.Relay{Port: 2000 + port, Backends: c.Routes[0].Backends})
	}
	first, second := newNode(t, dir), newNode(t, dir)
	pid := first.set(t, c)
	t.Run("under load", func(t *testing.T) {
		progress := load(t)
		first.stop()
		progress()
		pt.Equal(t, "new proxy", second.set(t, c), 0)
		progress()
	})
	pt.Equal(t, "faults", fmt.Sprint(second.Faults()), "[]")
	stats, lines := pt.Must(second.Stats(t.Context())), pt.Must(second.Requests(t.Context(), 0))
	if stats.Services["a.test/"].Recent[1] < 50 || len(lines) < 50 || lines[0].Service != "a.test/" {
		t.Errorf("%+v and %d requests", stats, len(lines))
	}

	// The second node has the sockets, so a client waits for the next proxy.
	_ = unix.Kill(pid, unix.SIGKILL)
	pt.Await(t, "it has ended", gone(pid))
	pt.Equal(t, "after a crash", pt.Get(pt.Client(t, false), "https://a.test/"), "ok")
	pt.Equal(t, "relay", pt.Get(&http.Client{}, fmt.Sprintf("http://[::1]:%d/", 2000+maxSockets)), "ok")
	if next := pt.Must(second.Requests(t.Context(), 0)); len(next) > 0 && next[0].Sequence <= lines[len(lines)-1].Sequence {
		t.Error("the sequence went back")
	}
	second.set(t, proxy.Config{})
	pt.Must(net.Listen("tcp", ":443")).Close()
	pt.Equal(t, "stats", pt.Must(second.Stats(t.Context())).Started.IsZero(), true)
}

func TestProxy_IsReplacedWithoutAFailedRequest(t *testing.T) {
	c, n := site(t, pt.Says("ok")), newNode(t, t.TempDir())
	moved := pt.Config(pt.Route("a.test", "/", backendIn(t, c.Namespace, pt.Says("ok, moved"))))
	moved.Namespace = c.Namespace
	other := site(t, pt.Says("ok, elsewhere"))
	old := n.set(t, c)
	idle := pt.Client(t, false)
	pt.Get(idle, "https://a.test/")
	progress := load(t)
	progress()

	n.mu.Lock()
	n.current.Load().Program = "another"
	n.mu.Unlock()
	upgraded := n.set(t, c)
	progress()
	n.set(t, moved)
	pt.Equal(t, "the old proxy keeps an idle connection", gone(old)(), false)
	pt.Equal(t, "and follows the Config", pt.Do(idle, pt.Must(http.NewRequest(http.MethodPost, "https://a.test/", nil))), "ok, moved")
	pt.Await(t, "the old proxy has ended", gone(old))

	n.set(t, other)
	progress()
	pt.Await(t, "the proxy of the old namespace has ended", gone(upgraded))
	pt.Equal(t, "answer", pt.Get(idle, "https://a.test/"), "ok, elsewhere")
	pt.Equal(t, "faults", len(n.Faults()), 0)
}

func TestProxy_FinishesARequestAfterItWasReplaced(t *testing.T) {
	needs.Slow(t)
	rest := make(chan string, 1)
	c := site(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		select {
		case text := <-rest:
			_, _ = io.WriteString(w, text)
		case <-r.Context().Done():
		}
	})
	n := newNode(t, t.TempDir())
	old := n.set(t, c)
	resp := pt.Must(pt.Client(t, true).Get("https://a.test/")) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	n.set(t, pt.Config(pt.Route("a.test", "/"))) // without a namespace
	pt.Equal(t, "new request", pt.Get(pt.Client(t, true), "https://a.test/"), "503")
	n.stop()
	rest <- "rest"
	pt.Equal(t, "old request", pt.Text(resp), "rest")
	pt.Await(t, "the old proxy has ended", gone(old))
}

func TestSupervisor_ReportsFaults(t *testing.T) {
	c, n := site(t, pt.Says("ok")), newNode(t, t.TempDir())
	c.Certificates["internal/b.test"] = proxy.KeyPair{Chain: []byte("nonsense")}
	other := pt.Must(net.Listen("tcp4", ":443"))
	pid := n.set(t, c)
	if f := n.Faults(); len(f) != 2 || f[0].Port != (proxy.Port{Number: 443}) || f[1].Certificate != "internal/b.test" {
		t.Errorf("faults: %v", f)
	}
	other.Close()
	pt.Await(t, "the port is bound", func() bool { return len(n.Faults()) == 1 })
	pt.Equal(t, "answer", pt.Get(pt.Client(t, false), "https://a.test/"), "ok")
	for range manyCrashes {
		_ = unix.Kill(pid, unix.SIGKILL)
		pt.Await(t, "another has started", func() bool { return int(n.pid.Load()) != pid })
		pid = n.set(t, c)
	}
	if f := n.Faults(); len(f) != 2 || f[1].Kind != FaultCrashes || f[1].Cause != "signal: killed" {
		t.Errorf("faults: %v", f)
	}
}

func TestSupervisor_ReplacesAProxyThatHangs(t *testing.T) {
	needs.Slow(t)
	c, n := site(t, pt.Says("ok")), newNode(t, t.TempDir())
	pid := n.set(t, c)
	_ = unix.Kill(pid, unix.SIGSTOP)
	pt.Await(t, "it has stopped", func() bool {
		return strings.Contains(string(pt.Must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))), ") T ")
	})
	c.Challenges = map[string]string{"t": "answer"}
	n.set(t, c)
	pt.Equal(t, "answer", pt.Get(pt.Client(t, false), "http://a.test/.well-known/acme-challenge/t"), "answer")
	pt.Await(t, "it has ended", gone(pid))
}

func TestSupervisor_EndsTheProxyOfAnEarlierProcess(t *testing.T) {
	dir := t.TempDir()
	newNode(t, dir).set(t, proxy.Config{})
	pt.Equal(t, "files without a proxy", len(pt.Must(os.ReadDir(dir))), 0)
	for _, end := range []func(*node) error{(*node).Destroy, func(n *node) error { return n.Set(t.Context(), proxy.Config{}) }} {
		n := newNode(t, dir)
		n.set(t, proxy.Config{HTTP: true})
		n.stop()
		if err := end(newNode(t, dir)); err != nil {
			t.Fatal(err)
		}
		pt.Must(net.Listen("tcp", ":80")).Close()
	}
}

func TestSupervisor_SharesANumberWithAReservedPort(t *testing.T) {
	c, n := site(t, pt.Says("ok")), newNode(t, t.TempDir())
	c.HTTP, c.Relays = false, []proxy.Relay{{Port: 80, Backends: c.Routes[0].Backends}, {Port: 80, UDP: true}}
	ports, both := publish.NewPorts(), []endpoint.Port{{Host: 80, Container: 1, Protocol: "tcp"}, {Host: 80, Container: 1, Protocol: "udp"}}
	defer ports.Close()
	pt.Must(ports.Take(both))
	n.set(t, c)
	pt.Equal(t, "faults", len(n.Faults()), 0)
	ports.Close()
	pt.Must(ports.Take(both))
	conn := pt.Must(net.Dial("tcp", "[::1]:80"))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
	pt.Equal(t, "answer", pt.Must(bufio.NewReader(conn).ReadString('\n')), "HTTP/1.0 200 OK\r\n")
}

// The proxy of a released version reads these names.
func TestMessage_KeepsItsFormat(t *testing.T) {
	const text = `{"Kind":"set","Config":{"Namespace":"n","HTTP":true,"Trusted":["10.0.0.0/8"],"Routes":[{"Name":"n","Hosts":["h"],` +
		`"Redirects":["r"],"Port":1,"Path":"/p","Strip":true,"TLS":"secret","Secret":"s","H2C":true,"Allow":["::/0"],"Auth":"a",` +
		`"Service":"s","Users":{"u":"h"},"Backends":["10.0.0.1:1"]}],"Certificates":{"c":{"Chain":"AA==","Key":"AQ=="}},` +
		`"Challenges":{"t":"a"},"Relays":[{"Service":"s","UDP":true,"Port":1,"Backends":["10.0.0.1:1"],"Draining":["10.0.0.2:1"]}]},` +
		`"Keep":["k"],"After":1,"Linger":1,"Error":"e","Identity":{"Program":"p","Namespace":"n"},"Retiring":true,"Broken":{"c":"e"}}`
	var m message
	later := `{"Unknown":[1],` + text[1:]
	if err := m.read(strings.NewReader(later), uint32(len(later)), maxMessage); err != nil {
		t.Fatal(err)
	}
	pt.Equal(t, "message", string(pt.Must(json.Marshal(&m))), text)
}

func TestProxy_KeepsItsAccessLogUntilANodeWritesIt(t *testing.T) {
	c, dir := site(t, pt.Says("ok")), t.TempDir()
	c.LogSize = 1 << 20
	first, second, log := newNode(t, dir), newNode(t, dir), NewRequestLog(t.TempDir())
	first.set(t, c)
	first.stop()
	pt.Equal(t, "without a node", pt.Get(pt.Client(t, false), "https://a.test/"), "ok")
	second.set(t, c)
	var collecting sync.WaitGroup
	collecting.Go(func() { _ = second.Collect(t.Context(), log) })
	t.Cleanup(collecting.Wait)
	pt.Await(t, "it is written", func() bool {
		return len(pt.Must(log.Read(t.Context(), RequestQuery{Most: 1, Match: func(r *proxy.Request) bool { return r.Host == "a.test" }}, nil))) == 1
	})
}
