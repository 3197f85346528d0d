package cli

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/store/needs"
)

// Each command of docker and skep in the documents is one that there is, with
// flags that it has. No command is run.
func TestDocs_CommandsExist(t *testing.T) {
	needs.Slow(t)
	const root = "../.."
	spans := regexp.MustCompile("(?m)^ *[$#] ((?:docker|skep) .*)$|`((?:docker|skep) [^`\n]+)`")
	found := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && (d.Name() == "bin" || strings.HasPrefix(d.Name(), ".") && path != root) {
			return cmp.Or(err, fs.SkipDir)
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range spans.FindAllStringSubmatch(string(text), -1) {
			found++
			if wrong := unknown(t, m[1]+m[2]); wrong != "" {
				t.Errorf("%s: %s: %s", path, m[1]+m[2], wrong)
			}
		}
		return err
	})
	if err != nil || found < 50 {
		t.Errorf("found only %d commands, %v", found, err)
	}
}

// unknown says which part of a command line is none.
func unknown(t *testing.T, line string) string {
	t.Helper()
	args := arguments(line)
	if args[0] == "docker" && (args[1] == "buildx" || args[1] == "compose") {
		return "" // plugins, which are not linked
	}
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	root, _ := newRoot(Config{}, docker)
	if args[0] == "docker" {
		root = &cobra.Command{Use: "docker", TraverseChildren: true}
		dockercli.SetupRootCommand(root)
		commands.AddCommands(root, docker)
	}
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Traverse(args[1:])
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if wrong, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return wrong.Error()
	}
	takesName := cmd.Name() == "credentials" || cmd.Flags().Changed("if-lost") // of a swarm, or of a node
	if left := cmd.Flags().Args(); cmd.HasSubCommands() && len(left) > 0 && !takesName {
		return "no command " + left[0]
	}
	return ""
}

// arguments splits a command line, without its comment, redirection or pipe.
func arguments(line string) []string {
	line, _, _ = strings.Cut(line, " #")
	line, _, _ = strings.Cut(line, " >")
	line, _, _ = strings.Cut(line, " | ")
	return regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1) // a quoted text is one argument
}
