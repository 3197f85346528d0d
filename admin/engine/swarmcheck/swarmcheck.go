// Package swarmcheck finds the problems of the core that only a manager's copy of the swarm's state shows. Those that
// show in Docker's own objects are in package problems.
package swarmcheck

import (
	"slices"

	"skep/admin/problems"
	"skep/store"
)

// Check finds problems in the swarm's state.
type Check func(problems.Facts, *store.Snapshot) []problems.Problem

// Brief returns the problems that concern every user. "docker info" shows them too, so their checks are cheap.
// externalFault is why an external CA does not issue certificates, or empty.
func Brief(f problems.Facts, s *store.Snapshot, externalFault string) []problems.Problem {
	return problems.Brief(unlockKey(s), root(f, RootOf(s)), externalCA(externalFault), endingUsers(f, s))
}

// Others returns the other problems that need nothing but the state.
func Others(f problems.Facts, s *store.Snapshot) []problems.Problem {
	return slices.Concat(oldKeys(s), belowLevel(f, s), floating(s), leftBehind(f, s), staying(f, s), splits(f, s), unmoved(s), fillingOverlays(s), clearText(s))
}
