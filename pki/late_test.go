package pki_test

import (
	"crypto/x509"
	"testing"
	"time"

	"skep/pki"
)

func TestVerifyLate(t *testing.T) {
	now := time.Now()
	root, err := pki.NewRoot(now)
	if err != nil {
		t.Fatal(err)
	}
	who := pki.Node{ID: "n1", Cluster: "c1", Role: pki.Manager, Generation: 7}
	cert, _, err := root.Enroll(who, now, pki.MinExpiry)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := pki.ParseChain(cert)
	if err != nil {
		t.Fatal(err)
	}
	other, err := pki.NewRoot(now)
	if err != nil {
		t.Fatal(err)
	}
	end := chain[0].NotAfter
	tests := []struct {
		name        string
		at          time.Time
		root        *pki.Root
		ok, expired bool
	}{
		{"valid", now, root, true, false},
		{"expired", end.Add(time.Second), root, true, true},
		{"expired a month ago", end.Add(pki.Grace), root, true, true},
		{"expired longer ago", end.Add(pki.Grace + time.Second), root, false, false},
		{"not valid yet", now.Add(-48 * time.Hour), root, true, true},
		{"of another root", end.Add(time.Second), other, false, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n, err := pki.VerifyLate(chain, []*x509.Certificate{tt.root.Cert}, tt.at)
			if (err == nil) != tt.ok || n.Expired != tt.expired {
				t.Errorf("got %+v, %v", n, err)
			}
		})
	}
}
