// Package auditcmd has the commands about who did what, and who no longer may: skep audit and skep
// credentials revoke.
package auditcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/admin/machine"
)

type options struct {
	node, user, format string
	since              time.Duration
	tail               int
}

// Command returns skep audit.
func Command(docker command.Cli) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "audit [OPTIONS]",
		Short: "Show who changed what on a node, and verify that record",
		Long: "Show who changed what on a node, and verify that record.\n\n" +
			"Each node records the requests that it gets. The whole chain is verified, whatever is shown; if it is broken, the command ends with 1.",
		Args: dockercli.NoArgs,

		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.format != "table" && o.format != "json" {
				return fmt.Errorf("invalid format %q: want table or json", o.format)
			}
			resp, err := api.Request(cmd.Context(), docker.Client(), http.MethodGet, api.Query("/skep/audit", "node", o.node), http.NoBody)
			if err != nil {
				return err
			}
			defer func() { _ = resp.Body.Close() }()
			records, verdicts, err := o.read(resp.Body)
			if err != nil {
				return fmt.Errorf("the node broke off: %w", err)
			}
			return errors.Join(o.print(docker.Out(), records), judge(docker.Err(), verdicts))
		},
	}
	api.NodeFlag(cmd, &o.node)
	cmd.Flags().StringVar(&o.user, "user", "", "Show only the requests of this user")
	cmd.Flags().DurationVar(&o.since, "since", 0, "Show only the requests of this last time, such as 24h")
	cmd.Flags().IntVarP(&o.tail, "tail", "n", 100, "How many of the last records to show; 0 shows all")
	cmd.Flags().StringVar(&o.format, "format", "table", `Format of the output: "table", or "json" with a record on each line`)
	return cmd
}

// read returns the records to show, in the order of their times.
func (o options) read(from io.Reader) (records []machine.Record, verdicts []machine.AuditVerdict, err error) {
	trim := func() {
		slices.SortStableFunc(records, func(a, b machine.Record) int { return a.Time.Compare(b.Time) })
		if o.tail > 0 {
			records = slices.Clone(records[max(0, len(records)-o.tail):])
		}
	}
	for lines := json.NewDecoder(from); ; {
		var line machine.AuditLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			trim()
			return records, verdicts, nil
		case err != nil:
			return nil, nil, err
		case line.Verdict != nil:
			verdicts = append(verdicts, *line.Verdict)
		case line.Record != nil && o.shows(line.Record):
			if records = append(records, *line.Record); o.tail > 0 && len(records)/2 > o.tail {
				trim()
			}
		}
	}
}

func (o options) shows(r *machine.Record) bool {
	forwarded := r.Transport == "swarm" && strings.Contains(r.Detail, " "+o.user+" (")
	return (o.user == "" || r.Principal == o.user || forwarded) && (o.since == 0 || time.Since(r.Time) <= o.since)
}

func (o options) print(out io.Writer, records []machine.Record) error {
	if o.format == "json" {
		for _, r := range records {
			if err := json.NewEncoder(out).Encode(r); err != nil {
				return err
			}
		}
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "TIME\tUSER\tFROM\tREQUEST\tOBJECT\tRESULT")
	for _, r := range records {
		result := fmt.Sprint(r.Status)
		if r.Decision != "allow" {
			result += " denied"
		}
		cells := []string{r.Time.Local().Format(time.DateTime), r.Principal, r.Transport + " " + r.Detail, r.Pattern, r.Object, result}
		for i, cell := range cells {
			cells[i] = api.Printable(cell)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

func judge(notes io.Writer, verdicts []machine.AuditVerdict) (err error) {
	for _, v := range verdicts {
		switch log := api.Printable(v.Log); {
		case v.Damage != "":
			err = errors.Join(err, fmt.Errorf("%s: the chain is broken, and later records are not shown: %s", log, api.Printable(v.Damage)))
		case v.Last > 0:
			_, _ = fmt.Fprintf(notes, "%s: records %d to %d are verified\n", log, v.First, v.Last)
		}
	}
	return err
}
