package builder

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// variables are the values of ARG or ENV.
type variables map[string]string

func (v variables) Get(name string) (string, bool) {
	value, ok := v[name]
	return value, ok
}

func (v variables) Keys() []string { return slices.Sorted(maps.Keys(v)) }

// expander returns a function that replaces the variables in a word.
func (v variables) expander(lex *shell.Lex) instructions.SingleWordExpander {
	return func(word string) (string, error) {
		word, _, err := lex.ProcessWord(word, v)
		return word, err
	}
}

// comment returns the values for the end of a line of the history.
func (v variables) comment() string {
	var b strings.Builder
	for _, name := range v.Keys() {
		fmt.Fprintf(&b, " # %s=%q", name, v[name])
	}
	return b.String()
}

// isProxy reports whether RUN gets an argument without ARG. Then it is not in the history, and
// does not count for the cache.
func isProxy(name string) bool {
	return slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY"}, strings.ToUpper(name))
}

// environment returns the values of ENV.
func (s *settings) environment() variables {
	v := variables{}
	for _, e := range s.image.Config.Env {
		name, value, _ := strings.Cut(e, "=")
		v[name] = value
	}
	return v
}

// scope returns the variables that an instruction sees. Of ARG and ENV with one name the later
// counts: ENV removes the argument.
func (s *settings) scope() variables {
	v := s.environment()
	maps.Copy(v, s.args)
	return v
}

// expand replaces the variables in an instruction, and returns its line for the history.
func (s *settings) expand(command instructions.Command) (line string, err error) {
	v, lex, raw := s.scope(), shell.NewLex(s.escape), shell.NewLex('\\')
	raw.SkipProcessQuotes = true
	line = fmt.Sprint(command)
	used := variables{}
	note := func(word string) {
		found, _ := lex.ProcessWordWithMatches(word, v) // its error is that of the expansion
		for name := range found.Matched {
			used[name] = v[name]
		}
	}
	switch c := command.(type) {
	case *instructions.ArgCommand: // see declare
	case *instructions.ExposeCommand:
		note(strings.Join(c.Ports, " "))
		c.Ports, err = lex.ProcessWords(strings.Join(c.Ports, " "), v)
	case instructions.SupportsSingleWordExpansion:
		err = c.Expand(func(word string) (string, error) {
			note(word)
			return v.expander(lex)(word)
		})
	}
	if c, ok := command.(instructions.SupportsSingleWordExpansionRaw); ok && err == nil {
		err = c.ExpandRaw(v.expander(raw))
	}
	if err != nil {
		return "", invalid("%w", err)
	}
	return line + used.comment(), nil
}
