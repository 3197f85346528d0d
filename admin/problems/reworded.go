package problems

// An acceptance without a time limit lasts until its problem changes, which is detected by a hash of the problem's
// words. Version 1.2 has reworded most problems, and the errors that they quote, so the hashes that older versions
// stored no longer match. Such an acceptance therefore covers its problem whatever the words are, until
// [WithCurrentWording] has stored the new hashes.

import (
	"slices"

	"skep/store/object"
)

// currentWording marks an acceptance whose hashes are those of today's texts. Increase the number in a version that
// rewords problems.
//
// It is stored in place of the text, in [object.Acceptance.What], which no version shows for an acceptance without a
// time limit. A field of its own could be used only after the swarm's format level has risen.
const currentWording = "wording 2"

// hasOlderWording reports whether a depends on hashes that were made from the texts of an older version.
func hasOlderWording(a object.Acceptance) bool { return a.Until == 0 && a.What != currentWording }

// isFromOtherVersion reports whether p was worded by a node that runs another version of Skep than this one.
func isFromOtherVersion(f Facts, p Problem) bool {
	var own, reporters string
	for _, n := range f.Nodes {
		if n.ID == f.Info.NodeID {
			own = n.Description.Engine.EngineVersion
		}
		if NodeName(n) == p.Node {
			reporters = n.Description.Engine.EngineVersion
		}
	}
	return Reported(p.What, p.Node) && reporters != own
}

// WithCurrentWording returns the acceptances to store in place of stored: those with an older wording have the hashes
// of the problems that they cover now. all is the result of [All].
func WithCurrentWording(stored []object.Acceptance, all []Problem) []object.Acceptance {
	next := slices.Clone(stored)
	for _, p := range all {
		if p.Accepted == nil || p.FromOtherVersion {
			continue
		}
		for i, a := range next {
			if a.Key == p.Key() && hasOlderWording(a) {
				next[i].What = currentWording
				next[i].Code = p.Code
				next[i].Statement = statement(p)
			}
		}
	}
	return next
}
