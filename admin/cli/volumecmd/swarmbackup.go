package volumecmd

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/pki/backup"
	"skep/store/pace"
)

const (
	route = "/skep/backups"
	// swarmBackupPollInterval is how often a command that waits for a backup asks.
	swarmBackupPollInterval = 200 * time.Millisecond
)

type swarmBackupCommands struct{ docker command.Cli }

// SwarmBackupCommand returns the command "backup" of "swarm".
func SwarmBackupCommand(docker command.Cli) *cobra.Command {
	c := swarmBackupCommands{docker}
	group := &cobra.Command{
		Use: "backup", Short: "Manage the backups of the swarm's state in backup targets",
		Args: cli.NoArgs, RunE: command.ShowHelp(docker.Err()),
	}
	group.AddCommand(c.enable(), c.disable(), c.now(), c.list())
	return group
}

func (c swarmBackupCommands) enable() *cobra.Command {
	var plan backup.Plan
	cmd := &cobra.Command{
		Use:   "enable [OPTIONS] TARGET",
		Short: "Back up the swarm's state to a backup target, now and on a schedule",
		Long: `Back up the swarm's state to a backup target, now and on a schedule.

TARGET is the name of the secret that describes the backup target. Options that you omit keep their
current values.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return c.backUp(cmd.Context(), args[0], "enable", plan) },
	}
	cmd.Flags().StringVar(&plan.Schedule, "schedule", "", `Backup schedule, in cron syntax (initially "0 4 * * *")`)
	cmd.Flags().StringVar(&plan.Zone, "zone", "", "Time zone of the schedule (initially UTC)")
	cmd.Flags().StringVar(&plan.Keep, "keep", "", `Which backups to keep (initially "5,24h,7d,4w,6m")`)
	return cmd
}

func (c swarmBackupCommands) disable() *cobra.Command {
	return &cobra.Command{
		Use:   "disable TARGET",
		Short: "Stop backing up the swarm's state to a backup target",
		Args:  cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := c.post(cmd.Context(), args[0], "disable", struct{}{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.docker.Out(), "The swarm's state is no longer backed up to %s. Existing backups are kept.\n", args[0])
			return err
		},
	}
}

func (c swarmBackupCommands) now() *cobra.Command {
	return &cobra.Command{
		Use:   "now TARGET",
		Short: "Back up the swarm's state now, and wait for the result",
		Args:  cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.backUp(cmd.Context(), args[0], "now", struct{}{})
		},
	}
}

func (c swarmBackupCommands) post(ctx context.Context, target, verb string, body any) (all []backup.TargetStatus, err error) {
	err = apiclient.Post(ctx, c.docker.Client(), route+"/"+url.PathEscape(target)+"/"+verb, body, &all)
	return all, explainSwarmBackup(err)
}

func explainSwarmBackup(err error) error {
	return apiclient.IfNoRoute(err, "the server does not support backup targets: it is not a Skep node, or needs an update")
}

// backUp sends a request that asks for a backup, and waits for the attempt.
func (c swarmBackupCommands) backUp(ctx context.Context, target, verb string, body any) error {
	all, err := c.post(ctx, target, verb, body)
	for asked := uint64(0); err == nil; err = apiclient.Get(ctx, c.docker.Client(), route, &all) {
		i := slices.IndexFunc(all, func(s backup.TargetStatus) bool { return s.Target == target && !s.Off })
		if i < 0 {
			return fmt.Errorf("the backups to %s were turned off while this command was waiting for the backup", target)
		}
		if asked == 0 {
			asked = all[i].Asked
		}
		if all[i].Answered >= asked {
			return c.report(all[i])
		}
		_ = pace.Pause(ctx, swarmBackupPollInterval) // the next request notices the end of ctx
		all = nil
	}
	return err
}

func (c swarmBackupCommands) report(s backup.TargetStatus) error {
	if s.Error != "" || s.Last == nil {
		return fmt.Errorf("backup of the swarm to %s: %s", s.Target, apiclient.Printable(s.Error))
	}
	_, err := fmt.Fprintf(c.docker.Out(), "Saved the swarm to %s as backup %.8s.\n", s.Target, s.Last.ID)
	return err
}
