package apiclient

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/admin/config"
)

// Local is the annotation of commands that need no server, even if their parents
// do.
const Local = "skep-local"

// NodeFlag adds the flag for the node that a command is for.
func NodeFlag(cmd *cobra.Command, node *string) {
	cmd.Flags().StringVar(node, "node", "", "Act on another node of the swarm, through this manager")
}

// Agrees asks a question at the terminal, and reports whether the answer is yes.
func Agrees(docker command.Cli, question string) bool {
	_, _ = fmt.Fprint(docker.Err(), question+" [y/N] ")
	answer, _ := bufio.NewReader(docker.In()).ReadString('\n') // the end of the input means no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// PromptSecret reads a line from the terminal without showing it. Ctrl-C cancels it.
func PromptSecret(docker command.Cli, prompt string) (string, error) {
	fd := int(docker.In().FD())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)

	_, _ = fmt.Fprint(docker.Err(), prompt)
	defer func() { _, _ = fmt.Fprintln(docker.Err()) }()
	var line []byte
	read := make(chan error, 1)
	go func() { // the read cannot be interrupted, so after Ctrl-C it lasts until the process exits
		var err error
		line, err = term.ReadPassword(fd)
		read <- err
	}()
	select {
	case err := <-read:
		return string(line), err
	case <-interrupts:
		_ = term.Restore(fd, before) // turns the echo back on
		return "", dockercli.StatusError{Status: "interrupted", StatusCode: 130}
	}
}

// OpenInput opens a file that the user has named, or returns stdin for "-". The caller closes the result.
func OpenInput(stdin io.Reader, path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(stdin), nil
	}
	return os.Open(path)
}

// ReadText reads a key's file in any of the encodings in which editors save it.
func ReadText(path string) (string, error) {
	if _, err := os.Stat(path); err != nil {
		return "", err
	}
	b, err := config.Material(path).Read()
	return string(b), err
}

// WriteWhole writes the complete file. After an error there is no file.
func WriteWhole(name string, write func(io.Writer) error) error {
	f, err := os.Create(name + ".part")
	if err != nil {
		return err
	}
	err = errors.Join(write(f), f.Close())
	if err == nil {
		err = os.Rename(name+".part", name)
	}
	if err != nil {
		_ = os.Remove(name + ".part")
	}
	return err
}
