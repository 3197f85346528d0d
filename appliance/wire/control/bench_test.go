package control_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func BenchmarkCall(b *testing.B) {
	w := newWorld(b, control.Route{For: members(), Pattern: "POST /echo", Handler: control.Handle(echo)})
	d := dialer(b, w.self)
	ctx := within(b, time.Minute)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := control.Call[ask, reply](ctx, d, w.peer, "/echo", &ask{"hello"}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkStream(b *testing.B) {
	for _, size := range []int{1 << 10, 64 << 10, 128 << 10} {
		for _, up := range []bool{true, false} {
			b.Run(fmt.Sprintf("frame=%d/up=%t", size, up), func(b *testing.B) { benchmarkStream(b, size, up) })
		}
	}
}

func benchmarkStream(b *testing.B, size int, up bool) {
	b.Helper()
	frame := make([]byte, size)
	w := newWorld(b, control.Route{For: members(), Pattern: "POST /bulk", Handler: control.Stream(
		func(ctx context.Context, _ pki.Node, _ *http.Request, conn net.Conn) error {
			if up {
				_, err := io.Copy(io.Discard, conn)
				return err
			}
			_, err := conn.Read(make([]byte, 1))
			for err == nil {
				_, err = conn.Write(frame)
			}
			return nil
		})})
	c, err := dialer(b, w.self).Stream(within(b, time.Minute), w.peer, "/bulk")
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("x")); err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(size))
	b.ReportAllocs()
	for b.Loop() {
		if up {
			_, err = c.Write(frame)
		} else {
			_, err = io.ReadFull(c, frame)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkHandshake is a connection's whole beginning: TCP, TLS, one call.
func BenchmarkHandshake(b *testing.B) {
	w := newWorld(b, control.Route{For: members(), Pattern: "POST /echo", Handler: control.Handle(echo)})
	ctx := within(b, time.Minute)
	for b.Loop() {
		d := control.NewDialer(control.DialerConfig{Identity: w.present.Load, Logger: logger(b)})
		if _, err := control.Call[ask, reply](ctx, d, w.peer, "/echo", &ask{"hello"}); err != nil {
			b.Fatal(err)
		}
		d.Close()
	}
}

// BenchmarkIdle is all the memory of a manager for one agent without tasks: its connection and
// its session. The agents are in a process of their own.
func BenchmarkIdle(b *testing.B) { newWorldWith(b, dispatching(b)).measureIdle(b) }

// BenchmarkIdleHTTP2 is the same for agents of an earlier version.
func BenchmarkIdleHTTP2(b *testing.B) {
	newWorldWith(b, nil, sessionStream(dispatching(b))).measureIdle(b)
}

const idleAgents = 1000

func idleAgent(i int) string { return fmt.Sprintf("w%024d", i) }

// dispatching returns the sessions of a leader that has the idle agents' nodes.
func dispatching(b *testing.B) *control.Sessions {
	b.Helper()
	db := storetest.New(b)
	db.Write(b, func(tx *store.Tx) {
		c := &object.Cluster{}
		c.ID, c.Spec.Dispatcher.HeartbeatPeriod = "swarm", time.Minute // the agents send only one
		tx.Create(c)
		for i := range idleAgents {
			n := &object.Node{CertRole: swarm.NodeRoleWorker}
			n.ID, n.Status = idleAgent(i), swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: "127.0.0.1"}
			tx.Create(n)
		}
	})
	d := dispatcher.New(dispatcher.Config{Store: db, Logger: slog.New(slog.DiscardHandler)})
	var running sync.WaitGroup
	running.Go(func() { _ = d.Run(b.Context()) })
	b.Cleanup(running.Wait)
	return leading(d.Serve)
}

func (w *world) measureIdle(b *testing.B) {
	b.Helper()
	dir := b.TempDir()
	for i := range idleAgents {
		w.book.set(idleAgent(i), pki.Worker, 0)
		if err := w.save(b, dir, idleAgent(i)); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		before := inUse()
		cmd := exec.CommandContext(within(b, time.Minute), os.Args[0], "-test.run=^TestIdleCallers$")
		cmd.Env = append(os.Environ(), "CONTROL_CALLERS="+dir+" "+w.peer.Addr)
		in, err := cmd.StdinPipe()
		if err != nil {
			b.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			b.Fatal(err)
		}
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(out, make([]byte, len("ready"))); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric((inUse()-before)/idleAgents, "bytes/agent")
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			b.Fatal(err)
		}
	}
}

// inUse is what heap and stacks take, without what is free.
func inUse() float64 {
	for range 4 { // each halves the stacks that are mostly empty
		debug.FreeOSMemory()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapInuse + m.StackInuse)
}

// save puts an identity where another process can load it.
func (w *world) save(b *testing.B, dir, id string) error {
	b.Helper()
	certPEM, keyPEM, err := w.Root.Enroll(pki.Node{ID: id, Cluster: w.Cluster, Role: pki.Worker, Generation: 3}, time.Now(), time.Hour)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, id), bytes.Join([][]byte{certPEM, keyPEM, w.Root.PEM()}, nil), 0o600)
}

// TestIdleCallers is the other process of BenchmarkIdle.
func TestIdleCallers(t *testing.T) {
	f := strings.Fields(os.Getenv("CONTROL_CALLERS"))
	if len(f) == 0 {
		t.Skip("part of a benchmark of make bench")
	}
	var all []*wire.Conn
	for i := range idleAgents {
		c, err := dialer(t, load(t, filepath.Join(f[0], idleAgent(i)))).Session(t.Context(), wire.Peer{Addr: f[1]})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, wire.NewConn(c))
		hello := &wire.Hello{Protocol: wire.Protocol, Description: swarm.NodeDescription{Hostname: idleAgent(i)}}
		sendAndAwait(t, all[i], &wire.Message{Hello: hello}, func(m *wire.Message) bool { return m.Assignments != nil })
	}
	for _, c := range all {
		sendAndAwait(t, c, &wire.Message{Heartbeat: &wire.Heartbeat{}}, func(m *wire.Message) bool { return m.Heartbeat != nil })
	}
	_, _ = os.Stdout.WriteString("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func sendAndAwait(t *testing.T, c *wire.Conn, m *wire.Message, isAnswer func(*wire.Message) bool) {
	t.Helper()
	for err := c.Send(m, time.Minute); ; {
		if err == nil {
			m, err = c.Receive(time.Minute)
		}
		if err != nil {
			t.Fatal(err)
		}
		if isAnswer(m) {
			return
		}
	}
}

func load(t *testing.T, path string) *control.Identity {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	leaf, rest, _ := bytes.Cut(text, []byte("-----BEGIN PRIVATE"))
	key, root, _ := bytes.Cut(rest, []byte("-----BEGIN CERT"))
	return identity(t, leaf, append([]byte("-----BEGIN PRIVATE"), key...), append([]byte("-----BEGIN CERT"), root...))
}

func identity(t *testing.T, certPEM, keyPEM, rootPEM []byte) *control.Identity {
	t.Helper()
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	roots, err := pki.ParseChain(rootPEM)
	if err != nil {
		t.Fatal(err)
	}
	return &control.Identity{Certificate: cert, Roots: roots, Cluster: "swarm", NodeID: cert.Leaf.Subject.CommonName, Epoch: 1}
}
