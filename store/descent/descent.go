// Package descent tells which of two directories of a volume has the newer data.
//
// A volume's home is the directory that its tasks write to, and its epoch rises with each new home. Epochs cannot tell
// which data is newer. A disk may be restored from an image with the right epoch and last month's files, and a swarm
// may be restored with last month's records. So each directory keeps its own [Lineage] on its own disk, and nothing but
// two lineages is needed to compare two directories.
//
// A lineage is a list of branches, the oldest first. A branch is a period during which one process wrote to one
// directory. It has a random name and a step counter. The home node increments the counter whenever it sends out its
// data, and the copy gets the lineage as of that step. A process never continues a branch that it found on the disk,
// because a clone or a later state of that disk may already have continued it:
//
//	image of the home    a:5
//	the home, later      a:9
//	its copy             a:8        the image is its ancestor, and the home its descendant
//	the image, restarted a:5 b:2    it and the copy have diverged
package descent

import (
	"slices"
	"strconv"
	"strings"
)

// Lineage is the history of a directory's data. It is stored and sent as words NAME:STEPS or NAME:STEPS:CHOSEN, one for
// each branch, separated by spaces. A directory on disk may have none: a home then gets one with its next snapshot, and
// a copy with the sync that sends it.
type Lineage string

// maxBranches is how many branches a lineage remembers. With 64, it still fits into the note that package treesync
// stores beside a copy. Directories without a common branch count as diverged, so forgetting one loses no data.
const maxBranches = 64

type branch struct {
	name  string
	steps uint64
	// chosen is when a user chose the data with which the branch begins, as by a promotion, in Unix
	// nanoseconds. It is 0 if the branch merely continues the one before.
	chosen int64
}

// Relation is the result of comparing two lineages.
type Relation string

// The relations.
const (
	// Same is for equal lineages.
	Same Relation = "same"
	// Ancestor is for a lineage that the other continues.
	Ancestor Relation = "ancestor"
	// Descendant is for a lineage that continues the other.
	Descendant Relation = "descendant"
	// Diverged is for lineages that each have steps which the other lacks, or nothing in common.
	Diverged Relation = "diverged"
)

// Compare returns the relation of a to b: Ancestor means that a is an ancestor of b. A lineage that is empty or cannot
// be parsed has diverged from every other.
func Compare(a, b Lineage) Relation {
	ours, theirs := a.branches(), b.branches()
	behind, ahead := contains(theirs, ours), contains(ours, theirs)
	switch {
	case behind && ahead:
		return Same
	case behind:
		return Ancestor
	case ahead:
		return Descendant
	default:
		return Diverged
	}
}

// Covers reports whether a has all steps of b.
func Covers(a, b Lineage) bool { return contains(a.branches(), b.branches()) }

// contains reports whether the last step of part is in whole. All earlier steps are then in it, too,
// because a branch has only one beginning.
func contains(whole, part []branch) bool {
	if len(part) == 0 {
		return false
	}
	last := part[len(part)-1]
	return slices.ContainsFunc(whole, func(b branch) bool { return b.name == last.name && b.steps >= last.steps })
}

// Choice returns when a user last chose a's data, as by a promotion, after the last branch that a shares with b. The
// time is in Unix nanoseconds, and is 0 if there was no such choice.
func Choice(a, b Lineage) (chosen int64) {
	theirs := b.branches()
	for _, ours := range slices.Backward(a.branches()) {
		if slices.ContainsFunc(theirs, func(t branch) bool { return t.name == ours.name }) {
			break
		}
		chosen = max(chosen, ours.chosen)
	}
	return chosen
}

// Misses reports whether a lacks writes that b has, although the two have a common history. It is false if a user has
// chosen a's data since they parted, because that user has given those writes up.
func Misses(a, b Lineage) bool {
	return related(a, b) && !Covers(a, b) && Choice(a, b) == 0
}

// MayHaveForgotten reports whether a may descend from b although they have no branch in common, because
// a has dropped its oldest ones. [Choice] then cannot tell where the two parted.
func MayHaveForgotten(a, b Lineage) bool { return len(a.branches()) == maxBranches && !related(a, b) }

// related reports whether two lineages have a branch in common.
func related(a, b Lineage) bool {
	theirs := b.branches()
	return slices.ContainsFunc(a.branches(), func(ours branch) bool {
		return slices.ContainsFunc(theirs, func(t branch) bool { return t.name == ours.name })
	})
}

// Branch returns l with a new branch. The name must be random, of letters and digits. chosen is when
// a user chose the data, in Unix nanoseconds, or 0.
func (l Lineage) Branch(name string, chosen int64) Lineage {
	all := append(l.branches(), branch{name: name, steps: 1, chosen: chosen})
	return format(all[max(0, len(all)-maxBranches):])
}

// Step returns l one step further. Only the process that began the last branch may call it.
func (l Lineage) Step() Lineage {
	all := l.branches()
	if len(all) > 0 {
		all[len(all)-1].steps++
	}
	return format(all)
}

// Tip returns the name of the last branch, or nothing.
func (l Lineage) Tip() string {
	all := l.branches()
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1].name
}

// branches returns nil for a lineage that cannot be read.
func (l Lineage) branches() (all []branch) {
	for word := range strings.FieldsSeq(string(l)) {
		b, ok := parse(word)
		if !ok || len(all) == maxBranches {
			return nil
		}
		all = append(all, b)
	}
	return all
}

func parse(word string) (b branch, ok bool) {
	name, rest, _ := strings.Cut(word, ":")
	steps, chosen, hasChoice := strings.Cut(rest, ":")
	b.name = name
	var err error
	if b.steps, err = strconv.ParseUint(steps, 10, 63); err == nil && hasChoice {
		b.chosen, err = strconv.ParseInt(chosen, 10, 64)
	}
	return b, err == nil && name != ""
}

func format(all []branch) Lineage {
	words := make([]string, len(all))
	for i, b := range all {
		words[i] = b.name + ":" + strconv.FormatUint(b.steps, 10)
		if b.chosen != 0 {
			words[i] += ":" + strconv.FormatInt(b.chosen, 10)
		}
	}
	return Lineage(strings.Join(words, " "))
}
