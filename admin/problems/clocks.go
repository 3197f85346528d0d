package problems

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"skep/pki"
)

// maxSkew is the tolerated difference between clocks.
const maxSkew = 10 * time.Second

// setClock is a hint without the end of its comment.
const setClock = "timedatectl set-ntp true  # or set the clock by NTP in another way, "

func clocks(f Facts) (all []Problem) {
	for _, addr := range slices.Sorted(maps.Keys(f.Machine.Clocks)) {
		by, word := f.Machine.Clocks[addr], "behind"
		if by < 0 {
			by, word = -by, "ahead of"
		}
		if by > maxSkew {
			all = append(all, New(ClockSkew, "", by.Round(time.Second), word, addr).WithPart(addr).WithHint(setClock+"on every node"))
		}
	}
	return all
}

// certificate finds a certificate that is overdue for renewal.
func certificate(f Facts) []Problem {
	leaf := f.Machine.Certificate
	if leaf == nil {
		return nil
	}
	due := pki.Renewal(leaf, 1)
	overdue := due.Add(leaf.NotAfter.Sub(due) / 4)
	switch {
	case f.Now.Before(leaf.NotBefore):
		return []Problem{New(CertificateEarly, "", day(leaf.NotBefore), day(f.Now)).
			WithHint(setClock + "on every node; this node then renews its certificate")}
	case f.Now.After(leaf.NotAfter):
		return []Problem{New(CertificateEnded, "", day(leaf.NotAfter)).WithSince(leaf.NotAfter).
			WithDetails("if the time really is " + day(f.Now) + ": " + afterExpiry(leaf, f.Now, f.Machine.RecoveryAdvice)).
			WithHint(setClock + "if the clock is wrong")}
	case f.Now.After(overdue):
		return []Problem{New(CertificateOverdue, "", day(leaf.NotAfter)).WithSince(overdue).
			WithHint("on a manager: skep node ls  # the swarm must have a leader, and this node must reach it")}
	}
	return nil
}

func day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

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
