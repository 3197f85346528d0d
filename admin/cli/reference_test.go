package cli

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/store/pagetest"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/commands.md")

// The page sorts the commands by comparing Skep's tree with docker's, so it needs no list of them.
func TestReference_IsCurrent(t *testing.T) {
	ours, dockers := byPath(skepTree(t)), byPath(dockerTree(t))
	// The page must be the same on every machine.
	ours["skep os sign"].Flag("arch").DefValue = "this machine's"
	index := pagetest.Header("Command", "Description")
	var own, changed strings.Builder
	var unchanged []*cobra.Command
	for _, path := range slices.Sorted(maps.Keys(ours)) {
		cmd, original := ours[path], dockers[path]
		switch {
		case original == nil:
			own.WriteString(section(cmd, nil))
			if firstOfItsKind := !cmd.Parent().HasParent() || dockers[cmd.Parent().CommandPath()] != nil; firstOfItsKind {
				index += pagetest.Row(link(cmd), escape(cmd.Short))
			}
		case differs(cmd, original):
			changed.WriteString(section(cmd, original))
		case !cmd.HasSubCommands():
			unchanged = append(unchanged, cmd)
		}
	}
	pagetest.Check(t, "../../docs/commands.md", map[string]string{
		"index": index, "own": own.String(), "changed": changed.String(), "unchanged": namesByParent(unchanged),
	}, *update)
}

// offline answers questions about the server as a manager of this version does, without connecting.
type offline struct{ command.Cli }

func (offline) CurrentVersion() string         { return thisVersion{}.CurrentVersion() }
func (offline) ServerInfo() command.ServerInfo { return thisVersion{}.ServerInfo() }

func newOffline(t *testing.T) offline {
	t.Helper()
	t.Setenv("DOCKER_HIDE_LEGACY_COMMANDS", "")
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	return offline{docker}
}

func skepTree(t *testing.T) *cobra.Command {
	t.Helper()
	root, _ := newRoot(Config{}, newOffline(t))
	return root
}

// dockerTree returns docker's commands, changed only in the program's name.
func dockerTree(t *testing.T) *cobra.Command {
	t.Helper()
	root := &cobra.Command{Use: "skep"}
	dockercli.SetupRootCommand(root)
	commands.AddCommands(root, newOffline(t))
	rename(root)
	return root
}

// byPath returns the commands below parent that help shows on a manager of this version.
func byPath(parent *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	hide(parent, thisVersion{})
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() {
			all[cmd.CommandPath()] = cmd
			maps.Copy(all, byPath(cmd))
		}
	}
	return all
}

// differs reports whether the help of a command differs from that of docker's original.
func differs(cmd, original *cobra.Command) bool {
	return cmd.Use != original.Use || description(cmd) != description(original) || cmd.Example != original.Example ||
		!slices.Equal(optionRows(cmd), optionRows(original))
}

func description(cmd *cobra.Command) string { return strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short)) }

// section describes a command. If it has an original, it leaves out the options that are the same there.
func section(cmd, original *cobra.Command) string {
	text := fmt.Sprintf("### %s\n\n%s\n\n", cmd.CommandPath(), paragraphs(description(cmd)))
	if !cmd.HasSubCommands() || cmd.Use != cmd.Name() {
		text += fmt.Sprintf("```\n%s %s\n```\n\n", cmd.Parent().CommandPath(), strings.ReplaceAll(cmd.Use, "\n  ", "\n"))
	}
	if original == nil && len(cmd.Aliases) > 0 {
		text += "Alias: " + codeList(cmd.Aliases) + ".\n\n"
	}
	rows := optionRows(cmd)
	if original != nil {
		rows = without(rows, optionRows(original))
	}
	if len(rows) > 0 {
		text += pagetest.Header("Option", "Default", "Description") + strings.Join(rows, "") + "\n"
	}
	if original != nil {
		if lacking := without(optionNames(original), optionNames(cmd)); len(lacking) > 0 {
			text += "Docker's options that this help doesn't list: " + codeList(lacking) + ".\n\n"
		}
	}
	if cmd.Example != "" {
		text += "```" + strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n$ ") + "\n```\n\n"
	}
	if original == nil && cmd.HasAvailableSubCommands() {
		text += subcommandTable(cmd) + "\n"
	}
	return text
}

func subcommandTable(parent *cobra.Command) string {
	table := pagetest.Header("Command", "Description")
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() {
			table += pagetest.Row(link(cmd), escape(cmd.Short))
		}
	}
	return table
}

// namesByParent returns a table with a row of names for each parent.
func namesByParent(all []*cobra.Command) string {
	names := map[string][]string{}
	for _, cmd := range all {
		parent := cmd.Parent().CommandPath()
		names[parent] = append(names[parent], cmd.Name())
	}
	table := pagetest.Header("Below", "Commands")
	for _, parent := range slices.Sorted(maps.Keys(names)) {
		table += pagetest.Row("`"+parent+"`", codeList(names[parent]))
	}
	return table
}

// shownFlags returns the flags that a command's help shows, sorted.
func shownFlags(cmd *cobra.Command) (all []*pflag.Flag) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			all = append(all, f)
		}
	})
	slices.SortFunc(all, func(a, b *pflag.Flag) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func optionNames(cmd *cobra.Command) (names []string) {
	for _, f := range shownFlags(cmd) {
		names = append(names, "--"+f.Name)
	}
	return names
}

func optionRows(cmd *cobra.Command) (rows []string) {
	for _, f := range shownFlags(cmd) {
		kind, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + kind)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		byDefault := ""
		if isZero := slices.Contains([]string{"", "false", "0", "0s", "[]", "map[]"}, f.DefValue); !isZero {
			byDefault = "`" + f.DefValue + "`"
		}
		rows = append(rows, pagetest.Row("`"+name+"`", byDefault, escape(usage)))
	}
	return rows
}

func without(all, others []string) []string {
	return slices.DeleteFunc(all, func(s string) bool { return slices.Contains(others, s) })
}

func link(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
}

func codeList(names []string) string { return "`" + strings.Join(names, "`, `") + "`" }

// paragraphs turns a help text into Markdown. An indented paragraph becomes a block of code.
func paragraphs(help string) string {
	var all []string
	for p := range strings.SplitSeq(help, "\n\n") {
		if strings.HasPrefix(p, "  ") {
			all = append(all, "```"+strings.ReplaceAll("\n"+p, "\n  ", "\n")+"\n```")
		} else {
			all = append(all, escape(strings.Join(strings.Fields(p), " ")))
		}
	}
	return strings.Join(all, "\n\n")
}

// escape keeps Markdown from interpreting plain text.
func escape(text string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "$", `\$`).Replace(text)
}
