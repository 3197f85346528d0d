package cli

import (
	"fmt"
	"slices"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/docker/cli/cli/flags"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/examples"
	"skep/admin/cli/historycmd"
	"skep/admin/cli/httpcmd"
	"skep/admin/cli/migrate"
	"skep/admin/cli/nodefilecmd"
	"skep/admin/cli/oscmd"
	"skep/admin/cli/servicecmd"
	"skep/admin/cli/stackcmd"
	"skep/admin/cli/volumecmd"
)

// kept returns docker's commands that make sense for a node of a swarm.
func kept() []string {
	return []string{
		"attach", "config", "container", "context", "cp", "create", "events", "exec", "history", "image",
		"images", "info", "inspect", "kill", "load", "login", "logout", "logs", "network", "node", "pause",
		"port", "ps", "pull", "push", "rename", "restart", "rm", "rmi", "run", "save", "search", "secret", "service",
		"stack", "start", "stats", "stop", "swarm", "system", "tag", "top", "unpause", "version", "volume", "wait",
		"build", "builder", "commit", "diff", "export", "import", "update",
	}
}

// newRoot returns the whole tree of commands.
func newRoot(c Config, docker command.Cli) (*cobra.Command, *flags.ClientOptions) {
	root := &cobra.Command{
		Use:              "skep [OPTIONS] COMMAND [ARG...]",
		Short:            "A container cluster in one binary",
		SilenceUsage:     true,
		SilenceErrors:    true,
		TraverseChildren: true,
		Version:          fmt.Sprintf("%s, build %s", c.Version, c.Commit),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.ShowHelp(docker.Err())(cmd, args)
			}
			return fmt.Errorf("skep: unknown command: skep %s\n\nRun 'skep --help' for more information", args[0])
		},
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return supported(cmd, docker)
		},
	}
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.SetIn(docker.In())
	root.SetOut(docker.Out())
	root.SetErr(docker.Err())
	opts, _ := dockercli.SetupRootCommand(root)
	root.SetVersionTemplate("skep version {{.Version}}\n")
	root.Flags().BoolP("version", "v", false, "Print version information and quit")
	root.Annotations["additionalHelp"] = ""

	adopt(root, docker)
	stackcmd.ReplaceBuild(root, docker)
	volumecmd.Extend(root, docker)
	stackcmd.Extend(root, docker)
	servicecmd.ExtendStats(root, docker)
	servicecmd.ExtendUpdate(root, docker)
	servicecmd.KeepLogOptions(root, docker)
	root.AddCommand(dashboardCommand(docker), httpcmd.AddressCommand(docker))
	root.AddCommand(migrate.Command(docker), historycmd.UsageCommand(docker), historycmd.TimelineCommand(docker))
	refuseSwapUpdates(root)
	refuseHiddenTokens(root, docker)
	extendUnlock(root, docker)
	nameAwaitedNodes(root, docker)
	obeyNoResolve(root, docker)
	addWholeDisk(root, docker)
	keepContextKeys(root, docker)
	importOverContexts(root, docker)
	stackcmd.ExtendServiceLogs(root, docker)
	warnOfTakenPorts(root, docker)
	warnOfDrains(root, docker)
	addWireGuardFlags(root, docker)
	multiplexDialStdio(root, docker)
	root.AddCommand(bootCommand(c), resetCommand(c), helloCommand(c), statusCommand(docker), credentialsCommand(docker, c.Stdout), oscmd.Command(docker))
	root.AddCommand(nodefilecmd.Command(docker), auditCommand(docker), notifyCommand(docker), httpcmd.Command(docker), manualCommand(c.Version))
	for parent, own := range map[string][]*cobra.Command{
		"config": {checkCommand(docker), showCommand(docker), servicecmd.PayloadCommand(docker, "config")}, "network": {networkCheckCommand(docker)},
		"image":       {imageConfigCommand(), imageWriteCommand(docker), imageTrustCommand(docker)},
		"context":     {contextCurlCommand(docker), contextTrustCommand(docker)},
		"node":        {nodeAddCommand(c, docker)},
		"secret":      {servicecmd.PayloadCommand(docker, "secret")},
		"service":     {servicecmd.RebalanceCommand(docker)},
		"credentials": {inviteCommand(docker), addNodesCommand(docker), renewCommand(docker), usersCommand(docker, func() []api.UserCertificate { return issuedHere(docker) }), revokeCommand(docker)},
		"swarm":       {swarmLevelCommand(docker), swarmReaddressCommand(docker), volumecmd.SwarmBackupCommand(docker)},
	} {
		if cmd, _, err := root.Find([]string{parent}); err == nil {
			cmd.AddCommand(own...)
		}
	}
	root.AddCommand(backupCommand(docker), restoreCommand(docker))
	takeEverydayTimes(root)
	examples.Add(root)
	omitFlagsInUsage(root)
	rename(root)
	putOwnFirst(root)
	gate(root, docker)
	return root, opts
}

// adopt moves docker's commands under root.
func adopt(root *cobra.Command, docker command.Cli) {
	all := &cobra.Command{}
	commands.AddCommands(all, docker)
	for _, cmd := range all.Commands() {
		if !slices.Contains(kept(), cmd.Name()) {
			continue
		}
		all.RemoveCommand(cmd)
		root.AddCommand(cmd)
	}
}
