package compose

import (
	"strings"

	"github.com/google/shlex"
	"github.com/mattn/go-shellwords"
)

// splitCommands makes a list of each command and entrypoint that is one text, with Compose's parser.
// Docker's loader has another one, which reads # as a comment and backslashes differently.
func (r *reader) splitCommands(tree map[string]any) {
	visit(tree, inServices("entrypoint command"), func(service map[string]any, at keyPath) {
		line, ok := service[at.key()].(string)
		if !ok {
			return
		}
		parser := shellwords.NewParser()
		words, err := parser.Parse(line)
		if err != nil {
			r.fail(at, "it cannot be split into arguments: close its quotes, put brackets in quotes, or write it as a list")
			return
		}
		if parser.Position >= 0 {
			r.warn(at, "no shell reads it, so it ends at the first ; & | < or > outside of quotes, as under Compose: to run all of it, write sh -c '...'")
		}
		list := make([]any, len(words))
		for i, word := range words {
			list[i] = word
		}
		service[at.key()] = list
	})
}

// warnOfComments names the commands of which docker's loader drops a part.
func (r *reader) warnOfComments(tree map[string]any) {
	visit(tree, inServices("entrypoint command"), func(service map[string]any, at keyPath) {
		line, _ := service[at.key()].(string)
		kept, _ := shlex.Split(line) // the loader reports a mistake
		if all, _ := shlex.Split(strings.ReplaceAll(line, "#", "_")); len(all) > len(kept) {
			r.warn(at, "a word begins with #, so the rest of its line is dropped: put the word in quotes, or, %s", howToSwitch)
		}
	})
}
