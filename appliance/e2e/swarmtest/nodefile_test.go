package swarmtest

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"skep/appliance/e2e/nodetest"
)

// TestNodeFile_ProxyAndAuthoritiesCarryAPull uses a registry whose name only the proxy knows.
func TestNodeFile_ProxyAndAuthoritiesCarryAPull(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "proxy", nodetest.File)
	n.Start(t)
	server := serverAt(t, n, registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	server.StartTLS() // its certificate is for example.com
	var tunnels atomic.Int64
	proxy := serverAt(t, n, tunnelTo(n, server.Listener.Addr().String(), &tunnels))
	proxy.Start()
	ca := n.Path("ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	const ref = "example.com/box:1"
	skep := n.CLI(t, nodeBinary(t))
	skep.LoadBusybox()
	skep.Run("tag", "busybox", ref)
	untrusted := func() {
		t.Helper()
		if out, err := skep.Try("pull", ref); err == nil || !strings.Contains(out, "unknown authority") {
			t.Fatalf("pull without the authority: %v %s", err, out)
		}
	}

	patchNodeFile(t, skep, "proxy: "+proxy.URL)
	untrusted()
	if out := patchNodeFile(t, skep, "registries: [{host: example.com, ca: "+ca+"}]"); strings.Contains(out, "restart") {
		t.Errorf("a registry needs a restart: %s", out)
	}
	skep.Run("push", ref)
	skep.Run("rmi", "busybox", ref)
	patchNodeFile(t, skep, "registries:")
	untrusted()
	patchNodeFile(t, skep, "authorities: ["+ca+"]")
	before := tunnels.Load()
	if out := skep.Run("pull", ref); !strings.Contains(out, "Downloaded newer image") || tunnels.Load() == before {
		t.Errorf("pull, after %d and now %d tunnels: %s", before, tunnels.Load(), out)
	}
	n.Stop(t)
}

func TestNodeFile_AnInitThatFailsIsCorrectedByTheAPI(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "init", strings.Replace(nodetest.File, "advertise: 127.0.0.1", "advertise: eth7", 1))
	n.Launch(t)
	n.AwaitNamed(t, "cannot apply swarm.init from the node file: .*set swarm.advertise")
	patchNodeFile(t, n.CLI(t, nodeBinary(t)), "swarm: {advertise: 127.0.0.1}")
	n.AwaitWell(t)
	n.Stop(t)
}

// BenchmarkNodeFile is what skep node-file apply takes for a change that needs no restart.
func BenchmarkNodeFile(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "node-file", nodetest.File)
	n.Start(b)
	skep := n.CLI(b, nodeBinary(b))
	var took []time.Duration
	for b.Loop() {
		began := time.Now()
		patchNodeFile(b, skep, fmt.Sprintf("swarm: {labels: {round: r%d}}", len(took)))
		took = append(took, time.Since(began))
	}
	b.ReportMetric(middle(took).Seconds(), "apply-s")
}

// patchNodeFile applies a patch that must change the file, and returns the command's output.
func patchNodeFile(tb testing.TB, skep *nodetest.CLI, patch string) string {
	tb.Helper()
	out := string(skep.Pipe(strings.NewReader(patch+"\n"), "node-file", "apply", "--patch", "-"))
	if !strings.Contains(out, "The change is confirmed") {
		tb.Fatalf("apply %s: %s", patch, out)
	}
	return out
}

// serverAt returns a server on the node's loopback that is not started yet.
func serverAt(t *testing.T, n *nodetest.Node, h http.Handler) *httptest.Server {
	t.Helper()
	var s *httptest.Server
	if err := n.Do(func() error { s = httptest.NewUnstartedServer(h); return nil }); err != nil {
		t.Fatal(err)
	}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(s.Close)
	return s
}

// tunnelTo is a proxy that connects every CONNECT with one address on the node's loopback.
func tunnelTo(n *nodetest.Node, addr string, count *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var far net.Conn
		if r.Method != http.MethodConnect || n.Do(func() (err error) { far, err = net.Dial("tcp", addr); return err }) != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()
		near, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer near.Close()
		count.Add(1)
		_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(near, far) }()
		_, _ = io.Copy(far, buffered)
	}
}
