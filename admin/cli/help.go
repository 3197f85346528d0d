package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// group is a list in the root's help.
type group struct {
	title    string
	commands []string
}

// groups returns the lists that come before those of docker's other commands. The first fits a screen.
func groups() []group {
	return []group{
		{"Everyday Commands", []string{
			"status", "stack deploy", "stack rollback", "stack logs", "stack", "service", "stats", "exec", "volume", "secret", "http", "node", "dashboard",
		}},
		{"Operating Commands", []string{
			"usage", "timeline", "credentials", "context", "audit", "backup", "restore", "notify", "address", "node-file", "os", "network check",
		}},
		{"Setup Commands", []string{"swarm", "migrate", "image write", "image config", "config check", "boot", "reset"}},
	}
}

// putOwnFirst makes the root's help begin with the groups.
func putOwnFirst(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			const next = "{{- if hasTopCommands .}}"
			root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), next, "{{- \"\"}}"+takeGroups(root)+"\n"+next, 1))
		}
		help(cmd, args)
	})
}

// takeGroups returns the lines of the groups, and hides their commands from the other lists.
func takeGroups(root *cobra.Command) string {
	var b strings.Builder
	for _, g := range groups() {
		fmt.Fprintf(&b, "\n\n%s:", g.title)
		for _, name := range g.commands {
			cmd, rest, err := root.Find(strings.Fields(name))
			if err != nil || len(rest) > 0 {
				continue
			}
			fmt.Fprintf(&b, "\n  %-14s %s", name, cmd.Short)
			if cmd.Parent() == root {
				cmd.Hidden = true
				delete(cmd.Annotations, "category-top")
			}
		}
	}
	return b.String()
}

// omitFlagsInUsage keeps cobra from appending "[flags]" to usage lines. A command with flags says "[OPTIONS]" itself.
func omitFlagsInUsage(root *cobra.Command) {
	walk(root, func(cmd *cobra.Command) { cmd.DisableFlagsInUseLine = true })
}

// suggest adds similar commands to the error for an unknown one.
func suggest(root *cobra.Command, args []string, err error) error {
	cmd, rest, _ := root.Find(args)
	if err == nil || cmd == nil {
		return err
	}
	first, more, _ := strings.Cut(err.Error(), "\n\n")
	typed, ok := strings.CutPrefix(first, "skep: unknown command: "+cmd.CommandPath()+" ")
	if !ok || !slices.Contains(rest, typed) {
		return err
	}
	cmd.SuggestionsMinimumDistance = min(2, len(typed)/2)
	names := cmd.SuggestionsFor(typed)
	if len(names) == 0 {
		return err
	}
	path := "\n  " + cmd.CommandPath() + " "
	return fmt.Errorf("%s\n\nDid you mean this?%s%s\n\n%s", first, path, strings.Join(names, path), more)
}
