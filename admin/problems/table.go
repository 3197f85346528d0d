package problems

import "slices"

// Every problem that "skep status" shows has a kind. One table defines all kinds: [New] takes a problem's severity
// and text from it, and the manual's list of problems is generated from it. Its rows are in the files table_*.go.

// Definition is what all problems of a kind have in common.
type Definition struct {
	Kind     Kind
	Severity Severity
	Subject  SubjectType
	// Sentence is a format of package fmt, in which {} stands for the subject's name.
	Sentence string
	// Meaning describes the kind in the manual, in Markdown.
	Meaning string
}

// group has the kinds that the manual lists under one title.
type group struct {
	title string
	kinds []Definition
}

func groups() []group { return slices.Concat(machineGroups, serviceGroups, volumeGroups) }

// Kinds returns the table of all kinds.
func Kinds() []Definition {
	var all [][]Definition
	for _, g := range groups() {
		all = append(all, g.kinds)
	}
	return slices.Concat(all...)
}
