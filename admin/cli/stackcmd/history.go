package stackcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/object"
)

// historyCommand returns skep stack history. Each deployment or rollback of a stack is a numbered release, and the
// swarm keeps the latest ones.
func historyCommand(docker command.Cli) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "history [OPTIONS] STACK [RELEASE]",
		Short: "List the releases of a stack, or show one",
		Args:  dockercli.RequiresRangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := releaseNumber(args)
			if err != nil {
				return err
			}
			if format != "table" && format != "json" {
				return fmt.Errorf("--format: %q is neither table nor json", format)
			}
			history, err := historyOf(cmd.Context(), docker, args[0], number)
			switch {
			case err != nil:
				return err
			case format == "json":
				return json.NewEncoder(docker.Out()).Encode(history)
			case number != 0:
				return printRelease(docker.Out(), history.Releases[0])
			}
			return printHistory(docker.Out(), args[0], history, time.Now())
		},
	}
	cmd.Flags().StringVar(&format, "format", "table", `"table" or "json"`)
	return cmd
}

// historyOf returns the history of a stack. If number is not 0, the result has only that release.
func historyOf(ctx context.Context, docker command.Cli, stack string, number uint64) (history api.History, _ error) {
	if err := apiclient.Get(ctx, docker.Client(), route(stack, "releases")+"?images=true", &history); err != nil {
		return history, orNoReleases(err)
	}
	if len(history.Releases) == 0 {
		why := cmp.Or(history.NotStored, api.NoReleases)
		return history, fmt.Errorf("stack %s has no releases: %s", stack, apiclient.Printable(why))
	}
	history.Releases = slices.DeleteFunc(history.Releases, func(r api.Release) bool { return number != 0 && r.Number != number })
	if len(history.Releases) == 0 {
		return history, fmt.Errorf("stack %s has no release %d: run 'skep stack history %[1]s' to list its releases", stack, number)
	}
	return history, nil
}

// printHistory prints a table of the releases, followed by the state of the last one and the changes made since.
func printHistory(w io.Writer, stack string, history api.History, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "RELEASE\tCREATED\tCOMMIT\tIMAGES\tBY\tOUTCOME\tCHANGES")
	for _, r := range history.Releases {
		fmt.Fprintf(table, "%d\t%s ago\t%s\t%s\t%s\t%s\t%s\n", r.Number, units.HumanDuration(now.Sub(r.Created)),
			apiclient.Printable(cmp.Or(r.Commit, "-")), apiclient.Printable(imagesOf(r)),
			apiclient.Printable(cmp.Or(r.By, "-")), r.Outcome, apiclient.Printable(changesOf(stack, r)))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	last := history.Releases[len(history.Releases)-1]
	for _, r := range history.Releases {
		if r.Number == history.RolledBack {
			fmt.Fprintf(w, "\nRelease %d was rolled back automatically:\n%s\n", r.Number, printableLines(r.Error))
		}
	}
	if last.Error != "" {
		fmt.Fprintf(w, "\nRelease %d:\n%s\n", last.Number, printableLines(last.Error))
	}
	printLines(w, last.Withheld)
	for _, s := range last.Services {
		if last.Outcome == object.Deploying && (s.Action != object.StepKeep || s.Waits) && s.State != "" {
			fmt.Fprintln(w, progressLine(s))
		}
	}
	for _, change := range history.Since {
		fmt.Fprintln(w, apiclient.Printable(fmt.Sprintf("Service %s was %sd by hand since release %d.", change.Name, change.Action, last.Number)))
	}
	var lost []string
	for _, r := range history.Releases {
		if r.Lost != "" {
			lost = append(lost, fmt.Sprint(r.Number))
		}
	}
	if len(lost) > 0 {
		fmt.Fprintf(w, "\nCannot roll back to release %s: an image was deleted or is unreachable.\n", strings.Join(lost, ", "))
	}
	rollbackFailed := last.Origin != 0 && last.Outcome == object.Failed // another one would only repeat it
	if history.Previous != 0 && !rollbackFailed && !slices.Contains(lost, fmt.Sprint(history.Previous)) {
		fmt.Fprintf(w, "\nTo return to release %d, run 'skep stack rollback %s'.\n", history.Previous, stack)
	}
	return nil
}

// changesOf says in a few words what a release has changed.
func changesOf(stack string, r api.Release) string {
	var names []string
	for _, s := range r.Services {
		sign, isChange := map[object.StepAction]string{object.StepCreate: "+", object.StepUpdate: "", object.StepRemove: "-"}[s.Action]
		if isChange {
			names = append(names, sign+strings.TrimPrefix(s.Name, stack+"_"))
		}
	}
	list := cmp.Or(strings.Join(names, ", "), "no service")
	if len(r.Withheld) > 0 {
		list += "; changes withheld"
	}
	switch {
	case r.By == "" && len(names) == 0:
		return "the stack as it was found"
	case r.By == "":
		return "changed by hand: " + list
	case r.Origin != 0:
		return fmt.Sprintf("rollback to %d: %s", r.Origin, list)
	case r.Recorded:
		return "by Docker's API: " + list
	}
	return list
}

// imagesOf names the images of the services that a release has changed, or of all if it has changed none.
func imagesOf(r api.Release) string {
	const most = 3
	hasChanges := slices.ContainsFunc(r.Services, func(s api.ReleaseService) bool { return s.Action != object.StepKeep })
	var images []string
	for _, s := range r.Services {
		image := shortImage(s.Image)
		isShown := s.Image != "" && (s.Action != object.StepKeep || !hasChanges)
		if isShown && !slices.Contains(images, image) {
			images = append(images, image)
		}
	}
	if len(images) > most {
		images = append(images[:most], "and more")
	}
	return cmp.Or(strings.Join(images, ", "), "-")
}

// shortImage returns an image's name without its registry and path, and with only the beginning of its digest.
func shortImage(image string) string {
	name, sum, isPinned := strings.Cut(image, "@sha256:")
	name = strings.TrimSuffix(path.Base(name), ":latest")
	if isPinned {
		return fmt.Sprintf("%s@%.8s", name, sum)
	}
	return name
}

func printRelease(w io.Writer, r api.Release) error {
	fmt.Fprintln(w, apiclient.Printable(fmt.Sprintf("Release %d, %s, by %s: %s", r.Number, r.Created.Local().Format(time.DateTime), cmp.Or(r.By, "hand"), r.Outcome)))
	if r.Commit != "" {
		fmt.Fprintln(w, "Commit", apiclient.Printable(r.Commit))
	}
	printLines(w, r.Withheld)
	if r.Lost != "" {
		fmt.Fprintln(w, "Cannot roll back to this release:", apiclient.Printable(r.Lost))
	}
	if r.Error != "" {
		fmt.Fprintln(w, printableLines(r.Error))
	}
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "\nSERVICE\tACTION\tSTATE\tIMAGE")
	for _, s := range r.Services {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.Name, s.Action, cmp.Or(brief(s.State), "-"), apiclient.Printable(cmp.Or(s.Image, "-")))
	}
	if err := table.Flush(); err != nil || len(r.Mounts) == 0 {
		return err
	}
	fmt.Fprintln(w)
	printLines(w, r.Mounts)
	return nil
}
