package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"text/tabwriter"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/pki/backup"
)

func (c swarmBackupCommands) list() *cobra.Command {
	return &cobra.Command{
		Use:     "ls [TARGET]",
		Aliases: []string{"list"},
		Short:   "List the backup targets for the swarm's state, or the backups in one target",
		Args:    cli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			table := tabwriter.NewWriter(c.docker.Out(), 0, 0, 3, ' ', 0)
			defer table.Flush()
			if len(args) == 0 {
				return c.listTargets(cmd.Context(), table)
			}
			return c.listBackups(cmd.Context(), table, args[0])
		},
	}
}

func (c swarmBackupCommands) listTargets(ctx context.Context, w io.Writer) error {
	var all []backup.TargetStatus
	if err := apiclient.Get(ctx, c.docker.Client(), route, &all); err != nil {
		return explainSwarmBackup(err)
	}
	fmt.Fprintln(w, "TARGET\tSCHEDULE\tZONE\tKEEP\tLAST BACKUP\tSTATE")
	for _, s := range all {
		last := "none"
		if s.Last != nil {
			last = s.Last.Taken.Local().Format(time.DateTime)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", s.Target, apiclient.Printable(s.Schedule), cmp.Or(s.Zone, "UTC"), apiclient.Printable(s.Keep), last, state(s))
	}
	return nil
}

func state(s backup.TargetStatus) string {
	switch {
	case s.Off:
		return "off"
	case s.Missing || s.Error != "":
		return "failed"
	case s.Overdue:
		return "overdue"
	}
	return "ok"
}

func (c swarmBackupCommands) listBackups(ctx context.Context, w io.Writer, target string) error {
	var all []backup.Stored
	if err := apiclient.Get(ctx, c.docker.Client(), route+"/"+url.PathEscape(target), &all); err != nil {
		return explainSwarmBackup(err)
	}
	fmt.Fprintln(w, "ID\tTAKEN\tSIZE\tSWARM")
	for _, s := range all {
		fmt.Fprintf(w, "%.8s\t%s\t%s\t%s\n", s.ID, s.Taken.Local().Format(time.DateTime), units.HumanSize(float64(s.Size)), apiclient.Printable(s.Swarm))
	}
	return nil
}
