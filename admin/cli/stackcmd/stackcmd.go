package stackcmd

import (
	"net/url"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
)

// Extend changes the commands below root's command "stack".
func Extend(root *cobra.Command, docker command.Cli) {
	if deploy, _, err := root.Find([]string{"stack", "deploy"}); err == nil {
		deploy.Parent().AddCommand(diffCommand(docker), logsCommand(docker), historyCommand(docker), rollbackCommand(docker), runCommand(docker))
		extendDeploy(deploy, docker)
	}
	if config, _, err := root.Find([]string{"stack", "config"}); err == nil {
		extendConfig(config, docker)
	}
}

func route(name, verb string) string { return "/skep/stacks/" + url.PathEscape(name) + "/" + verb }
