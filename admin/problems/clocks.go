package problems

import (
	"crypto/x509"
	"fmt"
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
			all = append(all, Problem{
				What: fmt.Sprintf("this machine's clock is %s %s that of the manager %s", by.Round(time.Second), word, addr),
				Hint: setClock + "on every node",
			})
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
	switch {
	case f.Now.Before(leaf.NotBefore):
		return []Problem{{
			What: "this node's certificate is not valid before " + day(leaf.NotBefore) + ", and its clock says " + day(f.Now),
			Hint: setClock + "on every node: this one then renews it",
		}}
	case f.Now.After(leaf.NotAfter):
		return []Problem{{
			What:    "this node's certificate ended on " + day(leaf.NotAfter),
			Details: []string{"if it is " + day(f.Now) + " indeed: " + afterExpiry(leaf, f.Now)},
			Hint:    setClock + "if the clock is wrong",
		}}
	case f.Now.After(due.Add(leaf.NotAfter.Sub(due) / 4)):
		return []Problem{{
			What: "no manager has replaced this node's certificate, which ends on " + day(leaf.NotAfter),
			Hint: "on a manager: docker node ls  # the swarm must have a leader, and this node must reach it",
		}}
	}
	return nil
}

func day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// afterExpiry says what to do about a certificate that has ended by a clock that is right.
func afterExpiry(leaf *x509.Certificate, now time.Time) string {
	if !now.After(leaf.NotAfter.Add(pki.Grace)) {
		return "start the managers: the node renews it when they have a leader"
	}
	if n, err := pki.Subject(leaf); err == nil && n.Role == pki.Manager {
		return `if no manager leads, save the swarm with "docker swarm init --force-new-cluster" on one manager; the others then join again`
	}
	return "let this node join again once a manager leads; its volumes stay"
}
