package compose

import (
	"strings"

	"github.com/google/shlex"
	"github.com/mattn/go-shellwords"

	"skep/store/warning"
)

// splitCommands splits each command and entrypoint that is written as one string into a list, with the parser that
// Compose uses. Docker's loader would otherwise split it with its own parser, which reads # as the start of a
// comment and treats backslashes differently. tree is the parsed YAML of a file that is read by the Compose
// Specification.
func splitCommands(r *report, tree map[string]any) {
	visit(tree, inServices("entrypoint command"), func(service map[string]any, at keyPath) {
		line, ok := service[at.key()].(string)
		if !ok {
			return
		}
		words, ok := splitCommand(r, line, at)
		if !ok {
			return
		}
		list := make([]any, len(words))
		for i, word := range words {
			list[i] = word
		}
		service[at.key()] = list
	})
}

func splitCommand(r *report, line string, at keyPath) (words []string, ok bool) {
	parser := shellwords.NewParser()
	words, err := parser.Parse(line)
	if err != nil {
		r.fail(at, "it cannot be split into arguments: close its quotes, put brackets in quotes, or write it as a list")
		return nil, false
	}
	if parser.Position >= 0 { // the parser has stopped at a shell operator
		r.warn(at, warning.CommandCutOff, "it is not run by a shell, so it is cut off at the first ; & | < or > outside of quotes, as in Docker Compose: to run all of it, write sh -c '...'")
	}
	return words, true
}

// warnOfComments is for files that are read by Docker's rules. It warns of each command of which Docker's loader
// drops a part as a comment. It finds them by splitting the command twice, once with every # replaced.
func warnOfComments(r *report, tree map[string]any) {
	visit(tree, inServices("entrypoint command"), func(service map[string]any, at keyPath) {
		line, _ := service[at.key()].(string)
		kept, _ := shlex.Split(line) // the loader reports a mistake
		if all, _ := shlex.Split(strings.ReplaceAll(line, "#", "_")); len(all) > len(kept) {
			r.warn(at, warning.CommandHasComment, "a word begins with #, so the rest of its line is dropped: put the word in quotes, or, %s", howToSwitch)
		}
	})
}
