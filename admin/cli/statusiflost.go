package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// maxContinuing is how many names are listed of what outlasts a loss.
const maxContinuing = 6

// statusIfLost shows what the loss of each node would do, or of the one in args.
func statusIfLost(ctx context.Context, docker command.Cli, args []string, format string, check bool) (err error) {
	all := make([]api.NodeLoss, len(args))
	if len(args) == 0 {
		err = apiclient.Get(ctx, docker.Client(), "/skep/if-lost", &all)
	} else {
		err = apiclient.Get(ctx, docker.Client(), "/skep/nodes/"+url.PathEscape(args[0])+"/if-lost", &all[0])
	}
	switch {
	case err != nil:
		return apiclient.IfNoRoute(err, "this server does not support --if-lost: upgrade Skep there")
	case format == "json":
		e := json.NewEncoder(docker.Out())
		e.SetIndent("", "    ")
		err = e.Encode(all)
	default:
		err = printLosses(docker.Out(), all)
	}
	if err == nil && check && slices.ContainsFunc(all, func(l api.NodeLoss) bool { return l.Outcome == api.Waits }) {
		return dockercli.StatusError{StatusCode: 1}
	}
	return err
}

// printLosses prints a paragraph for each node. If there are several, the things that keep running are only named.
func printLosses(out io.Writer, all []api.NodeLoss) error {
	verdicts := map[api.Outcome]string{api.Continues: "everything keeps running", api.Recovers: "the swarm recovers by itself", api.Waits: "you have to act"}
	labels := map[api.Outcome]string{api.Continues: "goes on", api.Recovers: "back by itself", api.Waits: "WAITS FOR YOU"}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	row := func(label, kind, name, text string) {
		fmt.Fprintf(w, "  %s\t%s: %s\n", label, oneLine(strings.TrimSpace(kind+" "+name)), oneLine(text))
	}
	var notes []string
	for i, l := range all {
		if i > 0 {
			fmt.Fprintln(w)
		}
		verdict := verdicts[l.Outcome]
		if len(l.Data) > 0 {
			verdict += ", and data is lost"
		}
		fmt.Fprintf(w, "If %s is lost, %s.\n", oneLine(l.Node), verdict)
		for _, d := range l.Data {
			row("data lost", d.Type, d.Name, d.Lost)
		}
		var well []string
		for _, e := range l.Effects {
			if e.Outcome == api.Continues && !e.Degraded && len(all) > 1 {
				well = append(well, cmp.Or(e.Name, "the quorum"))
			} else {
				row(labels[e.Outcome], e.Type, e.Name, e.Reason)
			}
		}
		if well = append(well, l.Unaffected...); len(well) > 0 {
			fmt.Fprintf(w, "  %s\t%s\n", labels[api.Continues], oneLine(firstFew(well, maxContinuing)))
		}
		notes = append(notes, l.Notes...)
	}
	slices.Sort(notes)
	for _, note := range slices.Compact(notes) {
		fmt.Fprintf(w, "\nNote: %s.\n", oneLine(note))
	}
	return w.Flush()
}
