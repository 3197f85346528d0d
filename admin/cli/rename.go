package cli

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// rename replaces docker by skep in the help of all commands.
func rename(cmd *cobra.Command) {
	for _, text := range []*string{&cmd.Use, &cmd.Short, &cmd.Long, &cmd.Example} {
		*text = renamed(*text)
	}
	if aliases, ok := cmd.Annotations["aliases"]; ok {
		cmd.Annotations["aliases"] = renamed(aliases)
	}
	flags := cmd.Flags()
	sorted := flags.SortFlags
	flags.SortFlags = false // VisitAll would sort them
	flags.VisitAll(func(f *pflag.Flag) { f.Usage = renamed(f.Usage) })
	flags.SortFlags = sorted
	for _, sub := range cmd.Commands() {
		rename(sub)
	}
}

// renamed replaces docker the program and Docker the server by skep. It leaves
// other names alone: addresses, files, Docker Hub.
func renamed(text string) string {
	if !strings.Contains(text, "ocker") { // as most of the thousand texts, at each start
		return text
	}
	const hub, hidden = "Docker Hub", "\x00"
	text = strings.ReplaceAll(text+" ", hub, hidden)
	text = strings.ReplaceAll(strings.ReplaceAll(text, "docker ", "skep "), "Docker ", "Skep ")
	return strings.ReplaceAll(text[:len(text)-1], hidden, hub)
}

// renamedError is a server's error whose hints name skep.
type renamedError struct{ error }

func (e renamedError) Unwrap() error { return e.error }

func (e renamedError) Error() string {
	hint := regexp.MustCompile(`\bdocker (config|image|info|login|network|node|pull|secret|service|stack|swarm|system|volume)\b`)
	return hint.ReplaceAllString(e.error.Error(), "skep $1")
}

// withOwnHints renames the commands in a server's error. The server names docker, because programs
// know its errors by Docker's words. In a migration, docker is the other engine.
func withOwnHints(cmd *cobra.Command, err error) error {
	if err == nil || !strings.Contains(err.Error(), "Error response from daemon") || strings.HasPrefix(cmd.CommandPath(), "skep migrate") {
		return err
	}
	return renamedError{err}
}

// namesNextCommand reports whether a command's output names the command to type
// next.
func namesNextCommand(cmd *cobra.Command) bool {
	return slices.Contains([]string{
		"skep swarm init", "skep swarm join-token", "skep swarm unlock-key", "skep swarm update",
	}, cmd.CommandPath())
}

// renaming replaces docker by skep in the output of those commands. They write
// each sentence at once.
type renaming struct{ io.Writer }

func (w renaming) Write(p []byte) (int, error) {
	if _, err := w.Writer.Write(bytes.ReplaceAll(p, []byte("docker swarm "), []byte("skep swarm "))); err != nil {
		return 0, err
	}
	return len(p), nil
}
