package users

import (
	"crypto/x509"
	"encoding/pem"

	"skep/admin/problems"
	"skep/store"
	"skep/store/custody"
	"skep/store/volumes"
)

// Replica is the node's membership. Only a manager has a replica.
type Replica interface {
	Replica() (*store.Snapshot, error)
}

// Problems reports a manager that does not admit the users whom its swarm has signed. They would be
// locked out when a floating address moves to it, or when it is the last manager that answers.
func Problems(r Replica, admits func(authority *x509.Certificate) bool) []problems.Problem {
	s, err := r.Replica()
	if err != nil {
		return nil
	}
	secret := volumes.SecretNamed(s, authoritySecret)
	if secret == nil || !custody.IsKept(secret) {
		return nil
	}
	for block, rest := pem.Decode(secret.Spec.Data); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && !admits(cert) {
			return []problems.Problem{problems.New(problems.UsersRefused, "").WithHint("skep credentials add-nodes")}
		}
	}
	return nil
}
