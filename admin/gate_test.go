package admin_test

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/admin"
	"skep/pki"
)

// gated is a server behind a gate.
type gated struct {
	admin.Gate
	t       *testing.T
	root    *pki.Root
	address string
	// entered receives when a POST has reached its handler.
	entered chan struct{}
}

func (g *gated) check(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func newGated(t *testing.T) *gated {
	t.Helper()
	g := &gated{t: t, entered: make(chan struct{}, 1)}
	g.root = g.newRoot()
	g.trust(g.root)
	ls, err := admin.Listen(t.Context(), admin.ListenConfig{Endpoints: []admin.Endpoint{{Network: "tcp", Address: "127.0.0.1:0"}}, TLS: g.TLS()})
	g.check(err)
	g.address = ls[0].Addr().String()
	var serving sync.WaitGroup
	serving.Go(func() {
		_ = (&admin.Server{Listeners: ls, Handler: g, Gate: &g.Gate, Logger: logger(t)}).Run(t.Context())
	})
	t.Cleanup(serving.Wait)
	return g
}

// ServeHTTP takes the connection of /attach over, and echoes. A POST revokes the user in its body.
func (g *gated) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/attach":
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer context.AfterFunc(r.Context(), func() { _ = conn.Close() })()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
			_, _ = io.Copy(conn, conn)
		}
	case r.URL.Path == "/events":
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case r.Method == http.MethodPost:
		g.entered <- struct{}{}
		user, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		g.SetRevoked(map[string]time.Time{string(user): time.Now()})
	}
}

func (g *gated) newRoot() *pki.Root {
	root, err := pki.NewRoot(time.Now())
	g.check(err)
	return root
}

func (g *gated) trust(roots ...*pki.Root) {
	var bundle []byte
	for _, root := range roots {
		bundle = append(bundle, root.PEM()...)
	}
	server, err := g.root.Server(newMachineKey(g.t), []string{"127.0.0.1"})
	g.check(err)
	c, err := admin.ServerTLS(server, bundle)
	g.check(err)
	g.SetTLS(c)
}

// visitor is a client's connection.
type visitor struct {
	net.Conn
	replies *bufio.Reader
}

func (g *gated) dial(root *pki.Root, user string, issued time.Time) visitor {
	cert, key, err := root.Operator(user, "admin", issued, time.Hour)
	g.check(err)
	pair, err := tls.X509KeyPair(cert, key)
	g.check(err)
	c := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	c.RootCAs.AddCert(g.root.Cert)
	conn, err := (&tls.Dialer{Config: c}).DialContext(g.t.Context(), "tcp", g.address)
	g.check(err)
	g.t.Cleanup(func() { _ = conn.Close() })
	g.check(conn.SetDeadline(time.Now().Add(time.Minute)))
	return visitor{conn, bufio.NewReader(conn)}
}

// send returns the status of the reply, or 0 if there is none.
func (v visitor) send(text string) int {
	_, _ = io.WriteString(v, text)
	reply, err := http.ReadResponse(v.replies, nil) //nolint:bodyclose // the connection is closed
	if err != nil {
		return 0
	}
	if reply.ContentLength > 0 {
		_, _ = io.Copy(io.Discard, reply.Body)
	}
	return reply.StatusCode
}

func (g *gated) gets(v visitor, path string, want int) visitor {
	g.t.Helper()
	if got := v.send("GET " + path + " HTTP/1.1\r\nHost: node\r\n\r\n"); got != want {
		g.t.Fatalf("GET %s: status %d; want %d", path, got, want)
	}
	return v
}

func (g *gated) isCut(v visitor) {
	g.t.Helper()
	if _, err := io.ReadAll(v.replies); errors.Is(err, os.ErrDeadlineExceeded) {
		g.t.Fatal("the connection stays open")
	}
}

func (g *gated) echoes(v visitor) {
	g.t.Helper()
	_, _ = io.WriteString(v, "echo\n")
	_, err := v.replies.ReadString('\n')
	g.check(err)
}

func TestGate_ShutsOutARevokedUser(t *testing.T) {
	g, before := newGated(t), time.Now().Add(-time.Second)
	idle := g.gets(g.dial(g.root, "alice", before), "/", http.StatusOK)
	events := g.gets(g.dial(g.root, "alice", before), "/events", http.StatusOK)
	attached := g.gets(g.dial(g.root, "alice", before), "/attach", http.StatusSwitchingProtocols)
	other := g.gets(g.dial(g.root, "bob", before), "/attach", http.StatusSwitchingProtocols)
	g.SetRevoked(map[string]time.Time{"alice": before})
	g.isCut(events)
	g.isCut(attached)
	g.echoes(other)
	g.gets(idle, "/", http.StatusForbidden)
	g.gets(g.dial(g.root, "alice", before), "/", http.StatusForbidden)
	g.gets(g.dial(g.root, "alice", before.Add(time.Millisecond)), "/", http.StatusOK)
}

func TestGate_FollowsTheAuthorities(t *testing.T) {
	g, now := newGated(t), time.Now()
	next := g.newRoot()
	g.gets(g.dial(next, "bob", now), "/", 0)
	idle := g.gets(g.dial(g.root, "alice", now), "/", http.StatusOK)
	attached := g.gets(g.dial(g.root, "alice", now), "/attach", http.StatusSwitchingProtocols)
	g.trust(g.root, next)
	g.echoes(attached)
	other := g.gets(g.dial(next, "bob", now), "/attach", http.StatusSwitchingProtocols)
	g.trust(next)
	g.isCut(attached)
	g.echoes(other)
	g.gets(idle, "/", http.StatusForbidden)
	g.gets(g.dial(g.root, "alice", now), "/", 0)
}

func revocationHead(user string) string {
	return fmt.Sprintf("POST /skep/revocations HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n", len(user))
}

func TestGate_RepliesToAUserWhoRevokesThemselves(t *testing.T) {
	g := newGated(t)
	v := g.dial(g.root, "alice", time.Now())
	if got := v.send(revocationHead("alice") + "alice"); got != http.StatusOK {
		t.Errorf("status %d", got)
	}
	g.gets(v, "/", http.StatusForbidden)
}

func TestGate_RefusesABodyThatArrivesAfterTheRevocation(t *testing.T) {
	for _, path := range []string{"revocations", "node-file"} {
		g := newGated(t)
		v := g.dial(g.root, "alice", time.Now())
		_, _ = io.WriteString(v, strings.Replace(revocationHead("bob"), "revocations", path, 1))
		<-g.entered
		g.SetRevoked(map[string]time.Time{"alice": time.Now()})
		if v.send("bob") == http.StatusOK {
			t.Errorf("%s: the request was carried out", path)
		}
	}
}

func TestGate_AsksBeforeItChecks(t *testing.T) {
	g := newGated(t)
	g.Before(func(r *http.Request, _ admin.Principal) error {
		g.SetRevoked(map[string]time.Time{"bob": time.Now()})
		if r.URL.Path == "/doubtful" {
			return errors.New("cannot know")
		}
		return nil
	})
	g.gets(g.dial(g.root, "bob", time.Now()), "/doubtful", http.StatusForbidden)
	alice := g.gets(g.dial(g.root, "alice", time.Now()), "/doubtful", http.StatusServiceUnavailable)
	g.gets(alice, "/", http.StatusOK)
}

func newMachineKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
