package cli

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// suggested matches a command in a message: in single quotes, as a whole hint, or after a colon. Only the words before
// its first argument are sure to be subcommands, so it also takes the flags that follow.
var suggested = regexp.MustCompile(`(?:'|WithHint\((?:fmt\.Sprintf\()?"|: )skep((?: [a-z][a-z-]*)+)([^'"#;,&|` + "`" + `\n]*)`)

// Users paste the commands that messages suggest, and most messages are too rare for a test of their own.
func TestMessages_SuggestOnlyCommandsThatExist(t *testing.T) {
	root, tree, found := skepTree(t), os.DirFS("../.."), 0
	for _, top := range []string{"admin", "appliance", "exec", "net", "pki", "store"} {
		err := fs.WalkDir(tree, top, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(tree, path)
			for _, m := range suggested.FindAllStringSubmatch(string(source), -1) {
				found++
				if err := resolveCommand(root, strings.Fields(m[1]), strings.Fields(m[2])); err != nil {
					t.Errorf("%s suggests 'skep%s%s': %v", path, m[1], m[2], err)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found < 300 {
		t.Errorf("found only %d commands in the messages", found)
	}
}

func resolveCommand(cmd *cobra.Command, words, rest []string) error {
	cmd, args, err := cmd.Find(words)
	if err != nil {
		return err
	}
	if len(args) > 0 && cmd.HasSubCommands() {
		return fmt.Errorf("'%s' has no subcommand %q", cmd.CommandPath(), args[0])
	}
	for _, word := range rest {
		name, _, _ := strings.Cut(word, "=")
		if name, isFlag := strings.CutPrefix(name, "--"); isFlag && name != "help" && cmd.Flag(name) == nil {
			return fmt.Errorf("'%s' has no flag --%s", cmd.CommandPath(), name)
		}
	}
	return nil
}
