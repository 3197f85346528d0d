package stackapi

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"skep/store"
)

// Users stop reading a warning that appears at every deploy, and it hides the ones that matter. Warnings that depend
// only on the Compose file are called advice. The stack stores a digest of the advice of its last deploy, and the next
// deploy does not repeat it. "stack diff" always shows all of it.

// maxAdvice limits how many digests a stack stores. Any further advice is repeated at every deploy.
const maxAdvice = 1000

// placeInFile matches the file name and line number at the start of a warning. They are not part of the digest, because
// they can change while the advice stays the same.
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
