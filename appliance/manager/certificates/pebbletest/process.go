package pebbletest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"skep/store/needs"
)

const timeout = 30 * time.Second

// programs returns the directory with the two programs.
var programs = sync.OnceValues(func() (string, error) {
	top, err := needs.Top()
	if err != nil {
		return "", err
	}
	out, err := exec.Command(filepath.Join(top, "packaging/scripts/pebble")).Output()
	return strings.TrimSpace(string(out)), err
})

func onThread(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return f()
}

// run starts a program in the namespace, and returns the function that ends it.
func (p *Pebble) run(tb testing.TB, name string, args ...string) (stop func()) {
	tb.Helper()
	dir, err := programs()
	if err != nil {
		needs.Missing(tb, "Pebble is not built: run packaging/scripts/pebble (%v)", err)
	}
	log, err := os.OpenFile(filepath.Join(p.dir, name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	check(tb, err)
	defer log.Close()
	program := filepath.Join(dir, name)
	if name == "knotd" {
		program = knotd
	}
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error, 2), make(chan struct{})
	go func() {
		defer close(ended)
		// The thread stays until the program ends, because its own end kills the program.
		started <- p.cfg.Within(func() error {
			if failed := cmd.Start(); failed != nil {
				return failed
			}
			started <- nil
			return cmd.Wait()
		})
	}()
	check(tb, <-started)
	stop = func() {
		_ = cmd.Process.Kill() // it may have ended
		<-ended
	}
	tb.Cleanup(stop)
	return stop
}

// await waits until the addresses accept connections.
func (p *Pebble) await(tb testing.TB, addresses ...string) {
	tb.Helper()
	deadline := time.Now().Add(timeout)
	for len(addresses) > 0 {
		conn, err := p.dial(tb.Context(), "tcp", addresses[0])
		switch {
		case err == nil:
			conn.Close()
			addresses = addresses[1:]
		case time.Now().After(deadline):
			dns, _ := os.ReadFile(filepath.Join(p.dir, "pebble-challtestsrv.log"))
			tb.Fatalf("%v\n%s%s", err, dns, p.Log())
		default:
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// writeConfig writes Pebble's files, and makes a client that trusts its server.
func (p *Pebble) writeConfig(tb testing.TB) {
	tb.Helper()
	pair := filepath.Join(p.dir, "server.pem")
	check(tb, os.WriteFile(pair, p.serverPair(tb), 0o600))
	lifetime := int64(cmp.Or(p.cfg.Lifetime, 90*24*time.Hour).Seconds())
	check(tb, os.WriteFile(filepath.Join(p.dir, "config.json"), marshal(tb, map[string]any{"pebble": map[string]any{
		"listenAddress": p.at(acmePort), "managementListenAddress": p.at(managementPort),
		"certificate": pair, "privateKey": pair, "keyAlgorithm": "ecdsa",
		"httpPort": cmp.Or(p.cfg.ChallengePort, 80), "tlsPort": 443,
		"externalAccountBindingRequired": len(p.cfg.Keys) > 0, "externalAccountMACKeys": p.cfg.Keys,
		"domainBlocklist": []string{"blocked.example"},
		"profiles":        map[string]any{"default": map[string]any{"validityPeriod": lifetime}},
	}}), 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(p.ServerRoot)
	p.client = &http.Client{Timeout: timeout, Transport: &http.Transport{
		DialContext: p.dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots},
	}}
}

// serverPair sets ServerRoot to a certificate that signs itself, and returns it with its key.
func (p *Pebble) serverPair(tb testing.TB) []byte {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(tb, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Pebble's server"}, IPAddresses: []net.IP{p.cfg.Address.AsSlice()},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(tb, err)
	p.ServerRoot = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	der, err = x509.MarshalPKCS8PrivateKey(key)
	check(tb, err)
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), p.ServerRoot...)
}
