package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/pki/backup"
)

func restoreCommand(docker command.Cli) *cobra.Command {
	var o backup.RestoreOptions
	var keyFile, target, snapshot string
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] FILE|-|--from TARGETFILE",
		Short: "Bring back a swarm that has lost all managers, from a backup",
		Long: `Bring back a swarm that has lost all managers, from a file of skep backup, or from
a backup target.

The node must be in no swarm. It becomes the only manager, and the workers connect
to it. What changed after the backup is lost.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if target != "" {
				return dockercli.NoArgs(cmd, args)
			}
			return dockercli.ExactArgs(1)(cmd, args)
		},

		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case target != "":
				return restoreFromTarget(cmd.Context(), docker, target, snapshot, o)
			case snapshot != "":
				return errors.New("--snapshot chooses a backup in a target, and needs --from")
			}
			return restoreFile(cmd.Context(), docker, args[0], keyFile, o)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&keyFile, "passphrase-file", "", `File with the passphrase or the unlock key ("-" for the standard input)`)
	flags.StringVar(&target, "from", "", `File that describes a backup target ("-" for the standard input)`)
	flags.StringVar(&snapshot, "snapshot", "", "The ID of the backup in the target (default: the newest)")
	cmd.MarkFlagsMutuallyExclusive("from", "passphrase-file")
	flags.BoolVar(&o.DryRun, "dry-run", false, "Only verify the backup and show what it has; works on any node")
	for name, value := range map[string]*string{"advertise-addr": &o.AdvertiseAddr, "listen-addr": &o.ListenAddr, "data-path-addr": &o.DataPathAddr} {
		flags.StringVar(value, name, "", "Address or interface, as for swarm init")
		cmd.MarkFlagsMutuallyExclusive("dry-run", name)
	}
	return cmd
}

func restoreFile(ctx context.Context, docker command.Cli, path, keyFile string, o backup.RestoreOptions) error {
	if path == "-" {
		if keyFile == "-" {
			return errors.New("the backup and --passphrase-file cannot both be the standard input")
		}
		return restoreBackup(ctx, docker, docker.In(), keyFile, o)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return restoreBackup(ctx, docker, f, keyFile, o)
}

// maxTargetFile limits the file that describes a backup target, in bytes.
const maxTargetFile = 32 << 10

// restoreFromTarget lets the node fetch the backup.
func restoreFromTarget(ctx context.Context, docker command.Cli, path, snapshot string, o backup.RestoreOptions) error {
	var from io.Reader = docker.In()
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return fmt.Errorf("--from: %w", err)
		}
		defer f.Close()
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(from, maxTargetFile+1))
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	if len(text) > maxTargetFile {
		return fmt.Errorf("--from: %s has more than %d bytes; want the file that describes a backup target", path, maxTargetFile)
	}
	query := restoreQuery(o)
	query.Set("snapshot", snapshot)
	reply, err := postWithKey(ctx, docker, "/skep/restore/target?"+query.Encode(), string(text), http.NoBody)
	if err != nil {
		return err
	}
	return showRestore(docker, reply)
}

func restoreQuery(o backup.RestoreOptions) url.Values {
	return url.Values{
		"dryRun":     {strconv.FormatBool(o.DryRun)},
		"listenAddr": {o.ListenAddr}, "advertiseAddr": {o.AdvertiseAddr}, "dataPathAddr": {o.DataPathAddr},
	}
}

func restoreBackup(ctx context.Context, docker command.Cli, from io.Reader, keyFile string, o backup.RestoreOptions) error {
	file := bufio.NewReader(from)
	header, err := backup.Peek(file)
	if err != nil {
		return err
	}
	key, err := readBackupKey(docker, header.Kind, keyFile)
	if err != nil {
		return err
	}
	progress := api.NewProgress(docker, "Sending", 0)
	reply, err := postWithKey(ctx, docker, "/skep/restore?"+restoreQuery(o).Encode(), key, progress.Reader(file))
	progress.End()
	if err != nil {
		return err
	}
	return showRestore(docker, reply)
}

func showRestore(docker command.Cli, reply []byte) error {
	var s backup.Summary
	if err := json.Unmarshal(reply, &s); err != nil {
		return err
	}
	_, err := io.WriteString(docker.Out(), describeBackup(s)+"\n"+describeRestore(s))
	return err
}

func describeBackup(s backup.Summary) string {
	var b strings.Builder
	fmt.Fprintf(&b, "SWARM    %s\nSAVED    %s\n", s.Swarm, s.Made.Format(time.DateTime+" MST"))
	fmt.Fprintf(&b, "CONTENT  nodes: %d, services: %d, networks: %d, secrets: %d, configs: %d\n", s.Nodes, s.Services, s.Networks, s.Secrets, s.Configs)
	for _, m := range s.Managers {
		fmt.Fprintf(&b, "MANAGER  %s\n", api.Printable(m.Hostname+" at "+m.Addr))
	}
	return b.String()
}

// describeRestore says what was done, and what is left to do.
func describeRestore(s backup.Summary) string {
	if s.Restored == nil {
		return "The backup is complete. Nothing was changed.\n"
	}
	text := fmt.Sprintf("Swarm restored: this node replaces %s and is the only manager, at %s.\n", api.Printable(s.Restored.Hostname), s.Restored.Addr) +
		"Workers reconnect by themselves. On one that does not, run the command that \"skep swarm join-token worker\" prints.\n"
	if s.Autolock {
		text += "Autolock is on: after a restart this node needs the key that \"skep swarm unlock-key\" prints.\n"
	}
	text += describeVolumes(s) // a node is removed after its volumes have another home
	var lost []string
	for _, m := range s.Managers {
		if m.ID != s.Restored.ID {
			lost = append(lost, m.ID)
		}
	}
	if len(lost) > 0 {
		text += "To remove the lost managers:\n\n    skep node rm " + strings.Join(lost, " ") + "\n"
	}
	return text
}

// describeVolumes says how the volumes come back whose nodes are lost, too.
func describeVolumes(s backup.Summary) string {
	var b strings.Builder
	if len(s.Volumes) > 0 {
		b.WriteString("The data of volumes is not restored yet, and tasks wait for it. If the node of a volume is lost,\n" +
			"join the new machines, and then restore the volume (\"skep status\" shows which need it):\n\n")
	}
	for _, name := range s.Volumes {
		b.WriteString("    skep volume restore " + api.Printable(name) + "\n")
	}
	if len(s.Volumes) > 0 {
		b.WriteString("\nA volume that is backed up by a dump command needs --as NEWNAME, and one that had no backup yet cannot be restored.\n")
	}
	if len(s.Unprotected) > 0 {
		b.WriteString("These volumes have no backups, and need their node or a copy: " + api.Printable(strings.Join(s.Unprotected, ", ")) + "\n")
	}
	return b.String()
}
