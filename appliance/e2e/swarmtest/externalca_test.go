package swarmtest

import (
	"context"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/manager/ca/catest"
	"skep/pki"
)

// TestExternalCA_SaysWhatItLacks gives a swarm an authority whose profiles do not
// fit, in the answer and, when they are changed later, among the problems.
func TestExternalCA_SaysWhatItLacks(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "authority", nodetest.File)
	n.Start(t)
	docker := n.CLI(t, dockerCLI(t))
	current, err := pki.ParseChain([]byte(docker.Run("swarm", "ca")))
	if err != nil {
		t.Fatal(err)
	}
	root, err := pki.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var misfit atomic.Bool
	misfit.Store(true)
	a := &catest.Authority{Root: root, Clients: current, Change: func(c *x509.Certificate) {
		if misfit.Load() {
			c.DNSNames, c.URIs, c.IsCA = nil, nil, false
		}
	}}
	url := serveIn(t, n, a)
	file := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(file, root.PEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	rotate := []string{"swarm", "ca", "--rotate", "--ca-cert", file, "--external-ca", "protocol=cfssl,url=" + url + ",cacert=" + file}
	if out, err := docker.Try(rotate...); err == nil || !strings.Contains(out, `profile "swarm-worker" is unsuitable`) {
		t.Fatalf("an authority that does not fit: %v\n%s", err, out)
	}
	misfit.Store(false)
	if out := docker.Run(rotate...); !strings.Contains(out, strings.TrimSpace(string(root.PEM()))) {
		t.Fatalf("the root is not the authority's:\n%s", out)
	}
	// A restored manager gets its certificate from the authority, too.
	skep, saved := n.CLI(t, nodeBinary(t)), filepath.Join(t.TempDir(), "backup")
	skep.Pipe(strings.NewReader("a long passphrase"), "backup", "--passphrase-file", "-", saved)
	docker.Run("swarm", "leave", "--force")
	skep.Pipe(strings.NewReader("a long passphrase"), "restore", "--passphrase-file", "-", saved)
	misfit.Store(true)
	if out, err := docker.Try("swarm", "ca", "--rotate"); err == nil || !strings.Contains(out, `is unsuitable`) {
		t.Errorf("a root after one that cannot name it: %v\n%s", err, out)
	}
	n.Stop(t)
	n.Start(t)
	eventually(t, "docker info warns of the authority", func() bool {
		return strings.Contains(docker.Run("info"), "WARNING: the external CA does not issue the certificates that nodes need")
	})
	n.Stop(t)
}

// serveIn runs an authority on the node's own loopback until the test ends.
func serveIn(t *testing.T, n *nodetest.Node, a *catest.Authority) (url string) {
	t.Helper()
	var l net.Listener
	err := n.Do(func() (err error) {
		l, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return "https://" + l.Addr().String() + catest.Path
}
