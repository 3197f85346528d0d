package cli

import (
	"os"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"skep/admin/cli/apiclient"
)

const overview = `Skep runs containers, and forms a swarm with other machines. Its commands are docker's, and a few more;
by default they connect to the node on this machine, at /run/skep.sock.

The node runs as skep.service, which starts skep-boot(1). It is configured by ` + nodeFile + `: see 'skep config check' and 'skep config show'.
Its log is in the journal (journalctl -u skep), and skep-status(1) shows its problems.`

// manualCommand writes a manual page for each command. It is hidden, because only
// the packages' build needs it.
func manualCommand(version string) *cobra.Command {
	return &cobra.Command{
		Use:         "manual DIRECTORY",
		Short:       "Write the manual pages of all commands",
		Args:        dockercli.ExactArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		Hidden:      true,
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			root.DisableAutoGenTag = true
			root.Long = overview
			document(root)
			if err := os.MkdirAll(args[0], 0o755); err != nil { //nolint:gosec // everybody reads manuals
				return err
			}
			return doc.GenManTreeFromOpts(root, doc.GenManTreeOptions{
				Header:           &doc.GenManHeader{Source: "Skep " + version, Manual: "Skep"},
				Path:             args[0],
				CommandSeparator: "-",
			})
		},
	}
}

// document makes the manual the same on every build machine: with all that a node
// of this version has, and without the user's home directory.
func document(cmd *cobra.Command) {
	hide(cmd, thisVersion{})
	home, _ := os.UserHomeDir() // empty if there is none
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if rest, ok := strings.CutPrefix(f.DefValue, home+"/"); ok && home != "" {
			f.DefValue = "~/" + rest
		}
	})
	if cmd.HasSubCommands() && cmd.HasParent() {
		cmd.Use = cmd.Name() + " COMMAND"
	}
	for _, sub := range cmd.Commands() {
		document(sub)
	}
}

// thisVersion is a manager of this version.
type thisVersion struct{}

func (thisVersion) CurrentVersion() string { return client.MaxAPIVersion }

func (thisVersion) ServerInfo() command.ServerInfo {
	return command.ServerInfo{OSType: "linux", SwarmStatus: &client.SwarmStatus{
		NodeState: swarm.LocalNodeStateActive, ControlAvailable: true,
	}}
}
