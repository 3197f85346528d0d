package pki_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"skep/pki"
)

func TestAuthority_SignsForOneUsageOnly(t *testing.T) {
	now := time.Now()
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		a, err := pki.NewAuthority("a", usage, now)
		if err != nil {
			t.Fatal(err)
		}
		bundle, err := a.Bundle()
		if err != nil {
			t.Fatal(err)
		}
		if a, err = pki.ParseAuthority(bundle); err != nil {
			t.Fatal(err)
		}
		operator, _, err := a.Operator("alice", "admin", now, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		chain, err := pki.ParseChain(operator)
		if err != nil {
			t.Fatal(err)
		}
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		server, err := a.Server(key, []string{"mgr1", "10.0.0.1", "fd00::1"})
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AddCert(a.Cert)
		_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		if (err == nil) != (usage == x509.ExtKeyUsageClientAuth) {
			t.Errorf("authority of %v: a client's certificate: %v", usage, err)
		}
		intermediates := x509.NewCertPool()
		for _, der := range server.Certificate[1:] {
			cert, _ := x509.ParseCertificate(der)
			intermediates.AddCert(cert)
		}
		for _, host := range []string{"mgr1", "10.0.0.1", "fd00::1"} {
			_, err = server.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: host})
			if (err == nil) != (usage == x509.ExtKeyUsageServerAuth) {
				t.Errorf("authority of %v: the certificate of server %s: %v", usage, host, err)
			}
		}
	}
}

func TestParseAuthority_WantsBothHalves(t *testing.T) {
	a, err := pki.NewAuthority("a", x509.ExtKeyUsageServerAuth, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := a.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", string(a.PEM()), string(key)} {
		if _, err := pki.ParseAuthority([]byte(text)); err == nil || !strings.Contains(err.Error(), "expected a certificate and its private key") {
			t.Errorf("%.30q: got %v", text, err)
		}
	}
}
