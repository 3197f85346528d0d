package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/docker/cli/cli/command"

	"skep/admin/cli/apiclient"
	"skep/pki/backup"
)

// FinishRestore is the end of skep restore, after a node has restored the swarm's state. If volumes is set, it
// restores the volumes and waits for the services. Otherwise it does neither, since tasks may be waiting for their
// data. It then prints what came back and what did not, and fails if a service or something in the backups is not back.
func FinishRestore(ctx context.Context, docker command.Cli, s backup.Summary, volumes bool) error {
	if volumes {
		awaitLeader(ctx, docker, s.Restored.ID)
	}
	outcomes := volumeOutcomes(ctx, docker, s, volumes)
	if volumes {
		outcomes = append(awaitServices(ctx, docker), outcomes...)
	}
	state := backup.Outcome{Kind: "state", Name: s.Swarm, Back: true, Detail: "services, networks, secrets and configs"}
	return ListSwarmBackups(docker.Out(), slices.Concat([]backup.Outcome{state}, outcomes, s.Outcomes), s.Rehearsal)
}

// volumeOutcomes returns an outcome for each swarm volume. If restore is set, it first restores those that
// have backups.
func volumeOutcomes(ctx context.Context, docker command.Cli, s backup.Summary, restore bool) (outcomes []backup.Outcome) {
	if restore {
		return RestoreAll(ctx, docker, s)
	}
	for _, name := range s.Volumes {
		outcomes = append(outcomes, backup.Outcome{
			Kind: "volume", Name: name, Detail: "it is not restored yet; if its node is lost, its tasks wait", Command: "skep volume restore " + name,
		})
	}
	for _, name := range s.Unprotected {
		outcomes = append(outcomes, withoutBackups(name))
	}
	return outcomes
}

// ListSwarmBackups prints the outcomes of a restore in two tables: what came back, and what did not. It returns an
// error that names the outcomes marked as Failed. Something that was never in a backup is listed, but is no failure.
func ListSwarmBackups(w io.Writer, outcomes []backup.Outcome, rehearsal bool) error {
	missing := "NOT BACK"
	if rehearsal {
		missing = "WOULD NOT COME BACK"
	}
	section(w, "CAME BACK", slices.DeleteFunc(slices.Clone(outcomes), func(o backup.Outcome) bool { return !o.Back }))
	section(w, missing, slices.DeleteFunc(slices.Clone(outcomes), func(o backup.Outcome) bool { return o.Back }))
	var failed []string
	for _, o := range outcomes {
		if o.Failed {
			failed = append(failed, o.Kind+" "+o.Name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("not everything could be restored from the backups: %s", apiclient.Printable(strings.Join(failed, ", ")))
	}
	return nil
}

// section prints one table. An outcome's command, which tells the user what to do next, gets a line of its own.
func section(w io.Writer, title string, outcomes []backup.Outcome) {
	if len(outcomes) == 0 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(text string) string { return apiclient.Printable(strings.Join(strings.Fields(text), " ")) }
	_, _ = fmt.Fprintf(table, "\n%s\n", title)
	for _, o := range outcomes {
		_, _ = fmt.Fprintf(table, "  %s\t%s\t%s\n", line(o.Kind), line(o.Name), line(cmp.Or(o.Detail, "ok")))
		if o.Command != "" {
			_, _ = fmt.Fprintf(table, "  \t\t$ %s\n", apiclient.Printable(o.Command))
		}
	}
	_ = table.Flush()
}
