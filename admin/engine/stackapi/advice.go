package stackapi

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"skep/store"
)

// A warning that comes with every deploy is no longer read, and hides those that matter. The stack therefore remembers
// the advice that applied to its last deploy. "stack diff" always shows all of it.

// maxAdvice limits how many pieces of advice a stack remembers. Further ones are repeated.
const maxAdvice = 1000

// placeInFile matches the path and the line with which a warning begins. Both change while the advice stays the same.
var placeInFile = regexp.MustCompile(`^(.*?\.ya?ml:|standard input:|line )\d+: `)

func adviceDigest(text string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(placeInFile.ReplaceAllString(text, ""))))
}

// adviceDigests returns the value of [object.StackDecisions.Advised].
func adviceDigests(advice []string) (digests []string) {
	for _, text := range advice[:min(len(advice), maxAdvice)] {
		digests = append(digests, adviceDigest(text))
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}

// withoutRepeats removes the advice of a stack's last deploy from warnings.
func withoutRepeats(s *store.Snapshot, stack string, warnings []string) []string {
	decided, ok := s.StackDecisions.Get(stack)
	return slices.DeleteFunc(warnings, func(text string) bool { return ok && slices.Contains(decided.Advised, adviceDigest(text)) })
}
