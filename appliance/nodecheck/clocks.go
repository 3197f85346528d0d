package nodecheck

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"skep/admin/problems"
	"skep/pki"
)

// maxSkew is the tolerated difference between clocks.
const maxSkew = 10 * time.Second

// Clocks compares this machine's clock with those of the managers. ahead has by how much each is ahead, by its address.
func Clocks(ahead map[string]time.Duration) (all []problems.Problem) {
	for _, addr := range slices.Sorted(maps.Keys(ahead)) {
		by, word := ahead[addr], "behind"
		if by < 0 {
			by, word = -by, "ahead of"
		}
		if by > maxSkew {
			all = append(all, problems.New(problems.ClockSkew, "", by.Round(time.Second), word, addr).WithPart(addr).WithHint(problems.SetClock+"on every node"))
		}
	}
	return all
}

// Certificate finds a node certificate that is overdue for renewal. leaf is nil if the node is in no swarm.
func Certificate(f problems.Facts, leaf *x509.Certificate) []problems.Problem {
	if leaf == nil {
		return nil
	}
	due := pki.Renewal(leaf, 1)
	overdue := due.Add(leaf.NotAfter.Sub(due) / 4)
	switch {
	case f.Now.Before(leaf.NotBefore):
		return []problems.Problem{problems.New(problems.CertificateEarly, "", problems.Day(leaf.NotBefore), problems.Day(f.Now)).
			WithHint(problems.SetClock + "on every node; this node then renews its certificate")}
	case f.Now.After(leaf.NotAfter):
		return []problems.Problem{problems.New(problems.CertificateEnded, "", problems.Day(leaf.NotAfter)).WithSince(leaf.NotAfter).
			WithDetails("if the time really is " + problems.Day(f.Now) + ": " + afterExpiry(leaf, f.Now, f.Self.RecoveryAdvice)).
			WithHint(problems.SetClock + "if the clock is wrong")}
	case f.Now.After(overdue):
		return []problems.Problem{problems.New(problems.CertificateOverdue, "", problems.Day(leaf.NotAfter)).WithSince(overdue).
			WithHint("on a manager: skep node ls  # the swarm must have a leader, and this node must reach it")}
	}
	return nil
}

// afterExpiry says what to do about a certificate that has ended by a clock that is right.
func afterExpiry(leaf *x509.Certificate, now time.Time, recovery string) string {
	if !now.After(leaf.NotAfter.Add(pki.Grace)) {
		return "start the managers: the node renews its certificate once they have a leader"
	}
	if recovery != "" {
		return "the managers can no longer elect a leader, so they count as gone, and must join again after a recovery; " + recovery
	}
	return "join this node to the swarm again once there is a leader; its volumes are kept"
}
