package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/volumecmd"
	"skep/pki/backup"
)

// restoreFlags are the options of skep restore.
type restoreFlags struct {
	backup.RestoreOptions
	snapshot            string
	volumes, imagesOnly bool
}

func restoreCommand(docker command.Cli) *cobra.Command {
	var o restoreFlags
	var keyFile, target string
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] FILE|-|--from TARGETFILE",
		Short: "Restore a swarm that has lost all managers, from a backup",
		Long: `Restore a swarm that has lost all managers, from a file that 'skep backup' wrote or
from a backup target.

The node must not be in a swarm. It becomes the only manager, and the workers connect
to it. Changes made after the backup are lost. At the end, the command lists what
was restored and what was not.

With --rehearse, a spare node tests the restore, including all volumes, and changes
nothing outside that node. The real swarm can keep running.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if target != "" {
				return dockercli.NoArgs(cmd, args)
			}
			return dockercli.ExactArgs(1)(cmd, args)
		},
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			if target != "" {
				return restoreFromTarget(cmd.Context(), docker, target, o)
			}
			for _, name := range []string{"snapshot", "rehearse", "images-only", "secret"} {
				if cmd.Flags().Changed(name) {
					return fmt.Errorf("--%s applies only to a restore from a backup target, and needs --from", name)
				}
			}
			return restoreFile(cmd.Context(), docker, args[0], keyFile, o)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&keyFile, "passphrase-file", "", `File with the passphrase or the unlock key ("-" for the standard input)`)
	flags.StringVar(&target, "from", "", `File that describes a backup target ("-" for the standard input)`)
	flags.StringVar(&o.snapshot, "snapshot", "", "The ID of the backup in the target (default: the newest)")
	cmd.MarkFlagsMutuallyExclusive("from", "passphrase-file")
	flags.BoolVar(&o.DryRun, "dry-run", false, "Only verify the backup and show its contents; works on any node")
	flags.BoolVar(&o.Rehearse, "rehearse", false, "Test the restore on a spare node: restore everything there, and change nothing elsewhere")
	flags.BoolVar(&o.volumes, "volumes", false, "Also restore the volumes whose nodes are lost, and wait for the services")
	flags.BoolVar(&o.imagesOnly, "images-only", false, "Only load the backup's images; works on any node")
	flags.StringVar(&o.Secret, "secret", "", "Secret in the restored swarm to overwrite with the --from file (default: the secret of the backup target that the backup was written to)")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "rehearse", "images-only")
	for _, name := range []string{"volumes", "secret"} {
		cmd.MarkFlagsMutuallyExclusive("dry-run", "images-only", name)
	}
	for name, value := range map[string]*string{"advertise-addr": &o.AdvertiseAddr, "listen-addr": &o.ListenAddr, "data-path-addr": &o.DataPathAddr} {
		flags.StringVar(value, name, "", "Address or interface, as for 'skep swarm init'")
		cmd.MarkFlagsMutuallyExclusive("dry-run", "rehearse", "images-only", name)
	}
	return cmd
}

func restoreFile(ctx context.Context, docker command.Cli, path, keyFile string, o restoreFlags) error {
	if path == "-" && keyFile == "-" {
		return errors.New("the backup and --passphrase-file cannot both be the standard input")
	}
	f, err := apiclient.OpenInput(docker.In(), path)
	if err != nil {
		return err
	}
	defer f.Close()
	return restoreBackup(ctx, docker, f, keyFile, o)
}

// maxTargetFile limits the file that describes a backup target, in bytes.
const maxTargetFile = 32 << 10

// restoreFromTarget lets the node fetch the backup.
func restoreFromTarget(ctx context.Context, docker command.Cli, path string, o restoreFlags) error {
	from, err := apiclient.OpenInput(docker.In(), path)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer from.Close()
	text, err := io.ReadAll(io.LimitReader(from, maxTargetFile+1))
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	if len(text) > maxTargetFile {
		return fmt.Errorf("--from: %s has more than %d bytes; expected the file that describes a backup target", path, maxTargetFile)
	}
	query := restoreQuery(o)
	query.Set("snapshot", o.snapshot)
	query.Set("secret", o.Secret)
	query.Set("progress", "true")
	resp, err := sendWithKey(ctx, docker, o.route()+"?"+query.Encode(), string(text), http.NoBody)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return finishRestore(ctx, docker, resp.Body, o)
}

func (o restoreFlags) route() string {
	switch {
	case o.Rehearse:
		return "/skep/restore/rehearsal"
	case o.imagesOnly:
		return "/skep/restore/images"
	}
	return "/skep/restore/target"
}

func restoreQuery(o restoreFlags) url.Values {
	return url.Values{
		"dryRun":     {strconv.FormatBool(o.DryRun)},
		"listenAddr": {o.ListenAddr}, "advertiseAddr": {o.AdvertiseAddr}, "dataPathAddr": {o.DataPathAddr},
	}
}

func restoreBackup(ctx context.Context, docker command.Cli, from io.Reader, keyFile string, o restoreFlags) error {
	file := bufio.NewReader(from)
	header, err := backup.Peek(file)
	if err != nil {
		return err
	}
	key, err := readBackupKey(docker, header.Kind, keyFile)
	if err != nil {
		return err
	}
	progress := apiclient.NewProgress(docker, "Sending", 0)
	reply, err := postWithKey(ctx, docker, "/skep/restore?"+restoreQuery(o).Encode(), key, progress.Reader(file))
	progress.End()
	if err != nil {
		return err
	}
	return finishRestore(ctx, docker, bytes.NewReader(reply), o)
}

func finishRestore(ctx context.Context, docker command.Cli, reply io.Reader, o restoreFlags) error {
	s, err := volumecmd.ReadRestoreReply(docker, reply)
	if err != nil {
		return err
	}
	say := func(text string) { _, _ = io.WriteString(docker.Out(), text) }
	say(describeBackup(s))
	switch {
	case o.imagesOnly && len(s.Images) == 0:
		say("\nThe backup has no images.\n")
		return nil
	case o.imagesOnly:
		return volumecmd.ListSwarmBackups(docker.Out(), s.Outcomes, false)
	case s.Restored == nil:
		say("\nThe backup is intact. Nothing was changed.\n")
		return nil
	}
	say("\n" + describeRestore(s))
	err = volumecmd.FinishRestore(ctx, docker, s, o.volumes || s.Rehearsal)
	say(describeNext(s))
	return err
}

func describeBackup(s backup.Summary) string {
	var b strings.Builder
	fmt.Fprintf(&b, "SWARM    %s\nSAVED    %s\n", s.Swarm, s.Made.Format(time.DateTime+" MST"))
	fmt.Fprintf(&b, "CONTENT  nodes: %d, services: %d, networks: %d, secrets: %d, configs: %d\n", s.Nodes, s.Services, s.Networks, s.Secrets, s.Configs)
	for _, i := range s.Images {
		fmt.Fprintf(&b, "IMAGE    %s\n", apiclient.Printable(i.String()))
	}
	for _, m := range s.Managers {
		fmt.Fprintf(&b, "MANAGER  %s\n", apiclient.Printable(m.Hostname+" at "+m.Addr))
	}
	return b.String()
}

// describeRestore says what the node has become.
func describeRestore(s backup.Summary) string {
	replaced := apiclient.Printable(s.Restored.Hostname)
	text := fmt.Sprintf("Swarm restored: this node replaces %s and is the only manager, at %s.\n", replaced, s.Restored.Addr) +
		"Workers reconnect automatically. On a worker that does not, run the command that 'skep swarm join-token worker' prints.\n" +
		"If the address has changed, users must update their contexts: skep context update NAME --docker host=tcp://ADDRESS:2376\n"
	if s.Rehearsal {
		text = fmt.Sprintf("Restore test: this node acts as %s, with the labels of all nodes. Nothing outside this node is changed.\n", replaced)
	}
	if s.Autolock {
		text += "Autolock is on: run 'skep swarm unlock-key' and store the key. From then on, this node needs it after a restart.\n"
	}
	return text
}

// describeNext says what is left to do after the list.
func describeNext(s backup.Summary) string {
	if s.Rehearsal {
		return "\nThe restore test keeps running, so that you can inspect the services. To stop it, run 'swarm leave --force' with the same --context and -H as this command.\n" +
			"The restored data stays on this node until you stop Skep there and run 'skep reset'.\n"
	}
	var lost []string
	for _, m := range s.Managers {
		if m.ID != s.Restored.ID {
			lost = append(lost, m.ID)
		}
	}
	if len(lost) == 0 {
		return ""
	}
	return "\nTo remove the lost managers, once their volumes have a new home node:\n\n    skep node rm " + strings.Join(lost, " ") + "\n"
}
