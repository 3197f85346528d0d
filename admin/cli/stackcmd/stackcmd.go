// Package stackcmd makes Docker's "stack deploy" and "stack config" read the Compose Specification,
// and adds "stack diff". A deployment is still made by Docker's command, from the translated file.
package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/admin/stack"
	"skep/admin/stack/composefile"
	"skep/store/plaintext"
)

// Extend changes the commands below root's command "stack".
func Extend(root *cobra.Command, docker command.Cli) {
	if deploy, _, err := root.Find([]string{"stack", "deploy"}); err == nil {
		deploy.Parent().AddCommand(diffCommand(docker))
		extendDeploy(deploy, docker)
	}
	if config, _, err := root.Find([]string{"stack", "config"}); err == nil {
		extendConfig(config, docker)
	}
}

func route(name, verb string) string { return "/skep/stacks/" + url.PathEscape(name) + "/" + verb }

// keep sends the file of a stack, and returns why it is not kept. It returns nil for Docker and for
// older nodes, which are not expected to keep files.
func keep(ctx context.Context, docker command.Cli, name string, files []composefile.Source) error {
	var reply stack.File
	var err error
	unfit := unfitToKeep(files)
	if unfit != nil {
		err = api.Get(ctx, docker.Client(), route(name, "file"), &reply)
	} else {
		err = api.Post(ctx, docker.Client(), route(name, "file"), stack.File{Compose: string(plaintext.Normalize(files[0].Text))}, &reply)
	}
	switch {
	case errors.Is(err, api.ErrNoRoute):
		return nil
	case err != nil:
		return err
	case reply.NotKept != "":
		return errors.New(reply.NotKept)
	}
	return unfit
}

// unfitToKeep says why some files are not for viewers to read. A pipe may have decrypted values.
func unfitToKeep(files []composefile.Source) error {
	if len(files) > 1 {
		return errors.New("it has several files")
	}
	name := files[0].Name
	if info, err := os.Stat(name); name != stdinName && (err != nil || !info.Mode().IsRegular() || strings.HasPrefix(name, "/dev/fd/") || name == "/dev/stdin") {
		return fmt.Errorf("%s is not a regular file", name)
	}
	return nil
}
