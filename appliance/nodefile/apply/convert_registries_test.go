package apply

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestRegistryHosts_HaveAllThatTheNodeFileSays(t *testing.T) {
	srv := httptest.NewTLSServer(nil)
	defer srv.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	if err := os.WriteFile(file, cert, 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := RegistryHosts([]config.Registry{
		{Host: "a", CA: config.Material(file), Mirrors: []string{"https://m"}},
		{Host: "b", Insecure: true, Username: "u", Password: config.Material(file)},
	})
	if err != nil || len(got) != 2 || got[0].CA == nil || got[0].Insecure || got[0].Mirrors[0] != "https://m" ||
		got[1].CA != nil || !got[1].Insecure || got[1].Username != "u" || got[1].Password == "" {
		t.Errorf("got %+v, %v", got, err)
	}
	// A file that Windows saved is read, too.
	marked := append([]byte("\ufeff"), bytes.ReplaceAll(cert, []byte("\n"), []byte("\r\n"))...)
	if err := os.WriteFile(file, marked, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := RegistryHosts([]config.Registry{{Host: "a", CA: config.Material(file)}}); err != nil || got[0].CA.Equal(x509.NewCertPool()) {
		t.Errorf("a file with a byte-order mark: %+v, %v", got, err)
	}
	if err := os.WriteFile(file, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := RegistryHosts([]config.Registry{{Host: "a", CA: config.Material(file)}}); err == nil || !strings.Contains(err.Error(), "ca of a: "+file) {
		t.Errorf("a file without a certificate: %v", err)
	}
}

func TestRegistryHosts_ReadThePasswordAgainAndFindTheirHelper(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	got, err := RegistryHosts([]config.Registry{{Host: "a", Username: "u", Password: config.Material(file)}, {Host: "b", Helper: "missing"}})
	if err == nil || !strings.Contains(err.Error(), "password of a") || !strings.Contains(err.Error(), "docker-credential-missing") {
		t.Errorf("got %v", err)
	}
	if err = os.WriteFile(file, []byte("later\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if password, failed := got[0].ReadPassword(); failed != nil || password != "later" {
		t.Errorf("the password is %q, %v", password, failed)
	}
}
