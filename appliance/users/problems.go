package users

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/pki"
	"skep/store"
)

// This file finds three problems for "skep status": a revocation that the swarm has lost, which lets a revoked user
// back in, a manager that would refuse valid users, and a certificate of the API that ends.

// Problems returns this node's problems with the swarm's users. admits reports whether the holder of a
// certificate from an authority gets in over the network.
func (a *Access) Problems(admits func(authority *x509.Certificate) bool) (all []problems.Problem) {
	member := a.member.Load()
	if member == nil {
		return nil
	}
	m, s := *member, a.current()
	if s.Swarm == m.SwarmID() && !s.confirmed.IsZero() {
		all = lostRevocations(s.record)
	}
	if state, err := m.Replica(); err == nil && state.Cluster() != nil {
		all = append(all, a.refusedUsers(state, s, admits)...)
	}
	return append(all, endingCertificates(a.file.Load(), s.View, time.Now())...)
}

// lostRevocations reports the revocations that this node remembers (Told) and that the swarm's view lacks, as after a
// restore from a backup. An admin has to repeat them: if the swarm accepted them from a node, that node could revoke
// every admin.
func lostRevocations(r record) (all []problems.Problem) {
	for _, user := range slices.Sorted(maps.Keys(r.Told)) {
		if r.View.Revoked[user] < r.Told[user] {
			all = append(all, problems.New(problems.RevocationLost, "", user).WithPart(user).WithHint("skep credentials revoke "+api.UserArgument(user)))
		}
	}
	return all
}

// endingCertificates reports the certificates that the node's API on TCP depends on, and that nothing renews. file may
// be nil.
func endingCertificates(file *section, v View, now time.Time) (all []problems.Problem) {
	var texts []string
	if file != nil {
		texts = slices.Concat(file.Proof, file.ClientCAs)
	}
	if isManager := v.ServerCA != ""; isManager { // workers would only repeat it
		texts = slices.Concat(texts, pki.CertificatesIn(v.ServerCA), pki.CertificatesIn(v.Authority), v.ClientCAs)
	}
	slices.Sort(texts)
	for _, text := range slices.Compact(texts) {
		if cert := parseCertificate(text); cert != nil {
			all = append(all, problems.OfAPICertificate(cert, now)...)
		}
	}
	return all
}

// refusedUsers reports a manager that does not admit the users whom its swarm has signed. They would be
// locked out when a floating address moves to it, or when it is the last manager that answers.
func (a *Access) refusedUsers(state *store.Snapshot, s accessState, admits func(*x509.Certificate) bool) []problems.Problem {
	file := a.file.Load()
	secret := authorityIn(state)
	authority := parseCertificate(certificateOf(secret))
	// If the authority is shared, the leader sends it to the nodes. Otherwise each node's file has to name it.
	isShared := sharedAuthority(state) != nil
	isStillAsking := isShared && s.View.Authority == ""
	if authority == nil || isStillAsking {
		return nil // there are no users, or the leader's view has not arrived yet
	}
	p := problems.New(problems.UsersRefused, "")
	needsFileToUnlock := a.cfg.Encrypted && file != nil
	switch {
	case isShared && s.refusal != nil:
		p = p.WithReason(s.refusal.Error()).WithDetails("Free the port, or set another port in admin.listen.").WithHint("skep node-file edit")
	case !admits(authority):
		p = p.WithReason("its node file is missing the users' CA or a TCP listener").WithHint("skep credentials add-nodes")
	case needsFileToUnlock && !slices.Contains(file.ClientCAs, certificateOf(secret)):
		p = p.WithReason("after a reboot its data partition is locked, and its node file is missing the users' CA").WithHint("skep credentials add-nodes")
	case isShared && file != nil && !isKnownToContexts(state, *file):
		p = p.WithReason("its node file configures a server certificate that the users' contexts do not trust").
			WithDetails("Remove admin.tls and the TCP listener from the node file, or give each user a new context.").WithHint("skep node-file edit")
	default:
		return nil
	}
	return []problems.Problem{p}
}

// isKnownToContexts reports whether the users' Docker contexts accept the server certificate of a manager with the
// given node file. A proof is a certificate by which clients recognise a node.
func isKnownToContexts(s *store.Snapshot, file section) bool {
	access := s.Cluster().Access
	trusted := append(pki.CertificatesIn(access.ServerCA), access.Proofs...)
	// The file configures no listener and no certificate, so the node uses those of the swarm.
	usesSwarms := file.Port == "" && len(file.Proof) == 0
	// The swarm's authority was written into this file, and the contexts made at that time got the node's proof.
	wasPrepared := slices.Contains(file.ClientCAs, certificateOf(authorityIn(s)))
	return usesSwarms || wasPrepared || slices.ContainsFunc(file.Proof, func(proof string) bool { return slices.Contains(trusted, proof) })
}
