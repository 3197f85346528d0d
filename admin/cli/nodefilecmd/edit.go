package nodefilecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/config"
)

func editCommand(docker command.Cli) *cobra.Command {
	c := &changing{docker: docker}
	cmd := &cobra.Command{
		Use:   "edit [OPTIONS]",
		Short: "Edit a node file in your editor ($VISUAL or $EDITOR)",
		Args:  dockercli.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return c.edit(cmd.Context()) },
	}
	c.nodes.flags(cmd, "Write a patch for all nodes of the swarm")
	c.flags(cmd)
	c.fileFlag(cmd)
	return cmd
}

// edit keeps the edited file if it is not applied, so that no work is lost.
func (c *changing) edit(ctx context.Context) error {
	file := api.NodeFile{Text: "# A patch for all nodes: write only the keys that change.\n"}
	if !c.nodes.all {
		if err := apiclient.Get(ctx, c.docker.Client(), apiclient.Query(route, "node", c.nodes.node), &file); err != nil {
			return explained(err)
		}
	}
	printLines(c.docker.Err(), file.Note)
	path, text, err := inEditor(ctx, file.Text)
	switch {
	case err != nil:
	case config.IsEmpty([]byte(text)) || text == file.Text && len(c.files) == 0 && file.Note == "":
		printLines(c.docker.Out(), "Nothing was changed.")
	case c.nodes.all:
		c.change.Patch = &text
		err = c.run(ctx)
	default:
		c.change.Name, c.change.Text, c.change.Base = path, &text, file.Digest
		err = c.run(ctx)
	}
	if err != nil && text != "" && text != file.Text {
		return fmt.Errorf("%w\nYour edits are saved in %s: correct them there, and apply them with 'skep node-file apply'", err, path)
	}
	_ = os.Remove(path)
	return err
}

// inEditor lets the user edit a text in a temporary file.
func inEditor(ctx context.Context, text string) (path, edited string, err error) {
	f, err := os.CreateTemp("", "swarm-*.yaml")
	if err != nil {
		return "", "", err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return f.Name(), "", err
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"))
	// The variable may have arguments. The editor needs the terminal itself.
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", cmp.Or(editor, "vi")+` "$1"`, "sh", f.Name())
	if runtime.GOOS == "windows" {
		words := windowsWords(cmp.Or(editor, "notepad"))
		cmd = exec.CommandContext(ctx, words[0], append(words[1:], f.Name())...)
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err = cmd.Run(); err != nil {
		return f.Name(), "", fmt.Errorf("run the editor (set by $VISUAL or $EDITOR): %w", err)
	}
	edited, err = readNodeFile(nil, f.Name())
	return f.Name(), edited, err
}

// windowsWords splits a command at the spaces that are not in double quotes.
func windowsWords(line string) []string {
	words, quoted := []string{""}, false
	for _, r := range line {
		switch last := len(words) - 1; {
		case r == '"':
			quoted = !quoted
		case r != ' ' || quoted:
			words[last] += string(r)
		case words[last] != "":
			words = append(words, "")
		}
	}
	return words
}
