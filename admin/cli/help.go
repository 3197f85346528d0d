package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// own returns the commands that docker does not have, in the order in which help
// lists them before docker's.
func own() []string {
	return []string{
		"status", "notify", "dashboard", "node-file", "os", "credentials", "audit", "backup", "restore",
		"address", "migrate", "image write", "image config", "config check", "network check", "boot", "reset",
	}
}

// putOwnFirst makes the root's help begin with Skep's own commands.
func putOwnFirst(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			const next = "{{- if hasTopCommands .}}"
			root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), next, "{{- \"\"}}\n\nSkep Commands:"+takeOwn(root)+"\n"+next, 1))
		}
		help(cmd, args)
	})
}

// takeOwn returns the lines for Skep's own commands, and hides those commands from
// the other lists.
func takeOwn(root *cobra.Command) string {
	var b strings.Builder
	for _, name := range own() {
		cmd, rest, err := root.Find(strings.Fields(name))
		if err != nil || len(rest) > 0 {
			continue
		}
		fmt.Fprintf(&b, "\n  %-14s %s", name, cmd.Short)
		cmd.Hidden = cmd.Parent() == root
	}
	return b.String()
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
