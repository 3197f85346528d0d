package swarmcheck

import (
	"crypto/x509"
	"encoding/pem"

	"skep/admin/problems"
	"skep/pki"
	"skep/store"
)

// RootOf returns the swarm's root certificate, or nil.
func RootOf(s *store.Snapshot) *x509.Certificate {
	c := s.Cluster()
	if c == nil {
		return nil
	}
	block, _ := pem.Decode(c.RootCA.Cert)
	if block == nil {
		return nil
	}
	cert, _ := x509.ParseCertificate(block.Bytes) // it was checked when it was stored
	return cert
}

func root(f problems.Facts, cert *x509.Certificate) []problems.Problem {
	if cert == nil {
		return nil
	}
	end := cert.NotAfter
	if !pki.Current(cert, f.Now) {
		return []problems.Problem{problems.New(problems.RootInvalid, "", problems.Day(cert.NotBefore), problems.Day(end), problems.Day(f.Now)).
			WithDetails("if the clock is wrong, set it; if it was wrong when the root certificate was created, the swarm needs a new root certificate").
			WithHint("skep swarm ca --rotate  # only if the clock is right")}
	}
	from := problems.NoticeFrom(cert)
	if f.Now.Before(from) {
		return nil
	}
	return []problems.Problem{problems.New(problems.RootExpiring, "", problems.Day(end)).WithSince(from).WithHint("skep swarm ca --rotate")}
}

// externalCA reports why an external CA does not issue certificates, unless why is empty.
func externalCA(why string) []problems.Problem {
	if why == "" {
		return nil
	}
	return []problems.Problem{problems.New(problems.ExternalCAFails, "", why).
		WithDetails("fix the CA's signing profiles, or specify another CA with 'skep swarm ca --rotate --external-ca'")}
}
