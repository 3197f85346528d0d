// Package stackcmd adds "stack diff" to Docker's "stack" commands, and makes "stack deploy" leave
// its Compose file with the stack.
package stackcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/admin/stack"
	"skep/store/plaintext"
)

// Extend changes the commands below root's command "stack".
func Extend(root *cobra.Command, docker command.Cli) {
	deploy, _, err := root.Find([]string{"stack", "deploy"})
	if err != nil {
		return
	}
	deploy.Parent().AddCommand(diffCommand(docker))
	run := deploy.RunE
	deploy.RunE = func(cmd *cobra.Command, args []string) error {
		paths, _ := cmd.Flags().GetStringSlice("compose-file") // docker defines it
		text, unread := peek(docker, paths)
		if failed := run(cmd, args); failed != nil {
			return failed
		}
		if why := keep(cmd.Context(), docker, args[0], text, unread); why != nil {
			fmt.Fprintln(docker.Err(), "The stack is deployed, but does not keep its file for the dashboard:", api.Printable(why.Error()))
		}
		return nil
	}
}

func route(name, verb string) string { return "/skep/stacks/" + url.PathEscape(name) + "/" + verb }

// peek returns a function for the text of the file that docker's command reads. It takes nothing
// away from that command.
func peek(docker command.Cli, paths []string) (text func() []byte, err error) {
	if len(paths) != 1 {
		return nil, errors.New("it has several files")
	}
	if paths[0] == "-" {
		var seen bytes.Buffer
		docker.SetIn(streams.NewIn(io.NopCloser(io.TeeReader(docker.In(), &seen))))
		return seen.Bytes, nil
	}
	// On macOS, all who open /dev/fd/N share one offset.
	if info, missing := os.Stat(paths[0]); missing != nil || !info.Mode().IsRegular() || strings.HasPrefix(paths[0], "/dev/fd/") || paths[0] == "/dev/stdin" {
		return nil, fmt.Errorf("%s is not a regular file", paths[0])
	}
	data, err := os.ReadFile(paths[0])
	return func() []byte { return data }, err
}

// keep sends the file of a stack, and returns why it is not kept. unread is the error of [peek]. It
// returns nil for Docker and for older nodes, which are not expected to keep files.
func keep(ctx context.Context, docker command.Cli, name string, text func() []byte, unread error) error {
	var reply stack.File
	var err error
	if unread != nil {
		err = api.Get(ctx, docker.Client(), route(name, "file"), &reply)
	} else {
		err = api.Post(ctx, docker.Client(), route(name, "file"), stack.File{Compose: string(plaintext.Normalize(text()))}, &reply)
	}
	switch {
	case errors.Is(err, api.ErrNoRoute):
		return nil
	case err != nil:
		return err
	case reply.NotKept != "":
		return errors.New(reply.NotKept)
	}
	return unread
}
