package stackapi

import (
	"regexp"
	"slices"

	"skep/admin/api"
	"skep/store"
	"skep/store/warning"
)

// Users stop reading a warning that appears at every deploy, and it hides the ones that matter. Warnings that depend
// only on the Compose file are therefore shown once ([warning.Warning.Once]). The stack stores the IDs of those of its
// last deploy, and the next deploy does not repeat them. "stack diff" always shows all of them.

// maxShownOnce limits how many IDs a stack stores. Any further warnings are repeated at every deploy.
const maxShownOnce = 1000

// placeInFile matches the file name and line number at the start of a text. They can change while the warning stays the
// same.
var placeInFile = regexp.MustCompile(`^(.*?\.ya?ml:|standard input:|line )\d+: `)

// clientWarnings returns the warnings about the file that came with a request.
func clientWarnings(req api.ReleaseRequest) (all warning.List) {
	for _, w := range req.Warnings {
		w.Once = true
		all = append(all, w)
	}
	if len(all) > 0 {
		return all
	}
	for _, text := range req.Advice { // without a code, only the words can identify a warning
		all = append(all, warning.Once(warning.ClientAdvice, placeInFile.ReplaceAllString(text, ""), "%s", text))
	}
	return all
}

// shownOnce returns the value of [object.StackDecisions.Advised] for a deploy with these warnings.
func shownOnce(warnings warning.List) (ids []string) {
	_, once := warnings.Split()
	for _, w := range once[:min(len(once), maxShownOnce)] {
		ids = append(ids, w.ID())
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// withoutRepeats removes the warnings that are shown once, and that a stack's last deploy had.
func withoutRepeats(s *store.Snapshot, stack string, warnings warning.List) warning.List {
	decided, ok := s.StackDecisions.Get(stack)
	return slices.DeleteFunc(warnings, func(w warning.Warning) bool { return ok && w.Once && slices.Contains(decided.Advised, w.ID()) })
}
