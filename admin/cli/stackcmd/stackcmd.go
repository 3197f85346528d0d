package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/store/plaintext"
)

// Extend changes the commands below root's command "stack".
func Extend(root *cobra.Command, docker command.Cli) {
	if deploy, _, err := root.Find([]string{"stack", "deploy"}); err == nil {
		deploy.Parent().AddCommand(diffCommand(docker), logsCommand(docker))
		extendDeploy(deploy, docker)
	}
	if config, _, err := root.Find([]string{"stack", "config"}); err == nil {
		extendConfig(config, docker)
	}
}

func route(name, verb string) string { return "/skep/stacks/" + url.PathEscape(name) + "/" + verb }

// keep sends the file of a stack, and returns why it is not kept. It returns nil for Docker and for
// older nodes, which are not expected to keep files.
func keep(ctx context.Context, docker command.Cli, name string, o compose.Options) error {
	files := o.Files
	var reply api.StackFile
	var err error
	unfit := unfitToKeep(files)
	if unfit != nil {
		err = apiclient.Get(ctx, docker.Client(), route(name, "file"), &reply)
	} else {
		text := string(plaintext.Normalize(files[0].Text))
		set, _ := compose.Variables(o) // a .env that cannot be read has set none
		err = apiclient.Post(ctx, docker.Client(), route(name, "file"), api.StackFile{Compose: text, Missing: usedVariables(text, set, o.Profiles)}, &reply)
	}
	switch {
	case errors.Is(err, apiclient.ErrNoRoute):
		return nil
	case err != nil:
		return err
	case reply.NotKept != "":
		return errors.New(reply.NotKept)
	}
	return unfit
}

// variableUse matches an escaped dollar, $NAME, or a name that stands alone and so takes its value
// from the environment.
var variableUse = regexp.MustCompile(`(?m)\$\$|\$\{?(\w+)|\b(\w+)["']?:?[ \t]*(?:$|[,\]}#])`)

// usedVariables returns the names of the set variables that a file has. Their values stay on this
// computer: some are only for a build.
func usedVariables(text string, set map[string]string, profiles []string) (names []string) {
	const ofProfiles = "COMPOSE_PROFILES"
	if len(profiles) > 0 || set[ofProfiles] != "" {
		names = append(names, ofProfiles)
	}
	for _, use := range variableUse.FindAllStringSubmatch(text, -1) {
		if name := use[1] + use[2]; set[name] != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// unfitToKeep says why some files are not for viewers to read. A pipe may have decrypted values.
func unfitToKeep(files []compose.Source) error {
	if len(files) > 1 {
		return errors.New("it has several files")
	}
	name := files[0].Name
	if info, err := os.Stat(name); name != stdinName && (err != nil || !info.Mode().IsRegular() || strings.HasPrefix(name, "/dev/fd/") || name == "/dev/stdin") {
		return fmt.Errorf("%s is not a regular file", name)
	}
	return nil
}
