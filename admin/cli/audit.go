package cli

import (
	"cmp"
	"context"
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
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// options are the flags of skep audit, and the state of one run.
type options struct {
	node, user, format string
	since              time.Duration
	tail               int
	wide               bool
	// names has the names of the swarm's objects by their IDs.
	names map[string]string
	// forPerson is set in a terminal. The table then has names in place of IDs, and each request once.
	forPerson bool
}

// record is an entry of a node's audit log, with that node's name.
type record struct {
	api.AuditRecord
	Node string `json:"node,omitempty"`
}

// auditCommand returns skep audit.
func auditCommand(docker command.Cli) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "audit [OPTIONS]",
		Short: "Show who changed what, and verify the audit log",
		Long: "Show who changed what, and verify the audit log.\n\n" +
			"Each node logs the API requests that it receives, and this command reads the logs of all managers. Each log is a hash chain, which is verified in full even if only some records are shown. If a chain is broken, the command exits with code 1.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.format != "table" && o.format != "json" {
				return fmt.Errorf("invalid format %q: want table or json", o.format)
			}
			return o.run(cmd.Context(), docker)
		},
	}
	cmd.Flags().StringVar(&o.node, "node", "", "Read only the log of this node, which may be a worker")
	cmd.Flags().BoolVar(&o.wide, "wide", false, "Also show the name of each object, and which node recorded the request")
	cmd.Flags().StringVar(&o.user, "user", "", "Show only the requests of this user")
	cmd.Flags().DurationVar(&o.since, "since", 0, "Show only requests newer than this duration, such as 24h")
	cmd.Flags().IntVarP(&o.tail, "tail", "n", 100, "Number of recent records to show; 0 shows all")
	cmd.Flags().StringVar(&o.format, "format", "table", `Format of the output: "table", or "json" with a record on each line`)
	cmd.AddCommand(auditTrimCommand(docker))
	return cmd
}

func auditTrimCommand(docker command.Cli) *cobra.Command {
	var req api.AuditTrim
	var node string
	cmd := &cobra.Command{
		Use:   "trim [OPTIONS]",
		Short: "Delete the oldest records of a node's audit log",
		Long: "Delete the oldest records of a node's audit log.\n\n" +
			"The log records who deleted which records, and the rest can still be verified. If you specify both --keep and --older-than, a record is deleted only if both allow it.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var done api.AuditTrimmed
			err := apiclient.Post(cmd.Context(), docker.Client(), apiclient.Query("/skep/audit/trim", "node", node), req, &done)
			if err != nil {
				return apiclient.IfNoRoute(err, "this node's version of Skep cannot trim its audit log: update it first")
			}
			_, err = fmt.Fprintf(docker.Out(), "Records deleted on %s: %d\n", apiclient.Printable(done.Node), done.Records)
			return err
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "Trim the log of this node (default: the one that you are connected to)")
	cmd.Flags().Uint64Var(&req.Keep, "keep", 0, "Keep this many of the newest records")
	cmd.Flags().Func("older-than", "Delete only records older than this `duration`, such as 365d", func(text string) (err error) {
		req.OlderThan, err = parsePeriod(text)
		return err
	})
	cmd.MarkFlagsOneRequired("keep", "older-than")
	return cmd
}

func (o options) run(ctx context.Context, docker command.Cli) error {
	o.forPerson = docker.Out().IsTerminal() && o.format == "table"
	records, verdicts, err := o.collect(ctx, docker.Client(), docker.Err())
	if err != nil {
		return err
	}
	if len(records) == 0 && o.user != "" {
		_, _ = fmt.Fprintf(docker.Err(), "No audit records found for user %s. Run 'skep credentials ls' to list the users.\n", apiclient.Printable(o.user))
	}
	if o.wide || o.forPerson {
		o.names = objectNames(ctx, docker.Client())
	}
	return errors.Join(o.print(docker.Out(), records), reportVerdicts(docker.Err(), verdicts))
}

// collect reads the log of --node, or else those of all managers, of which only the server must answer. Each log is a chain of
// sealed records, and its node sends a verdict that says whether the chain is intact.
func (o options) collect(ctx context.Context, c client.APIClient, notes io.Writer) (records []record, verdicts []api.AuditVerdict, err error) {
	nodes := []node{{ref: o.node, name: o.node}}
	if o.node == "" {
		nodes = nodesOf(ctx, c, func(n swarm.Node) bool { return n.Spec.Role == swarm.NodeRoleManager })
	}
	read := map[string]bool{}
	for i, n := range nodes {
		more, own, err := o.readNode(ctx, c, n)
		read[n.id] = err == nil
		if err != nil && i == 0 {
			return nil, nil, err
		} else if err != nil {
			n.missed(notes, "audit records", err)
		}
		for _, v := range own {
			if i > 0 {
				v.Log += " of " + n.name
			}
			verdicts = append(verdicts, v)
		}
		records = append(records, more...)
	}
	if o.forPerson {
		records = withoutForwarded(records, read)
	}
	return o.last(records), verdicts, nil
}

// withoutForwarded drops the second record of a request that one manager has forwarded to another, provided that the first
// manager's log was read. read has the IDs of the nodes whose logs were.
func withoutForwarded(records []record, read map[string]bool) []record {
	return slices.DeleteFunc(records, func(r record) bool {
		manager, isManager := strings.CutPrefix(r.Principal, "manager ")
		return r.Transport == "swarm" && isManager && read[manager]
	})
}

// last returns the records to show, in the order of their times.
func (o options) last(records []record) []record {
	slices.SortStableFunc(records, func(a, b record) int { return a.Time.Compare(b.Time) })
	if o.tail > 0 {
		return slices.Clone(records[max(0, len(records)-o.tail):])
	}
	return records
}

func (o options) readNode(ctx context.Context, c client.APIClient, n node) (records []record, verdicts []api.AuditVerdict, err error) {
	resp, err := apiclient.Request(ctx, c, http.MethodGet, apiclient.Query("/skep/audit", "node", n.ref), http.NoBody)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	for lines := json.NewDecoder(resp.Body); ; {
		var line api.AuditLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return records, verdicts, nil
		case err != nil:
			return nil, nil, fmt.Errorf("cannot read the rest of the node's audit log: %w", err)
		case line.Verdict != nil:
			verdicts = append(verdicts, *line.Verdict)
		case line.Record != nil && o.shows(line.Record):
			records = append(records, record{*line.Record, n.name})
			if o.tail > 0 && len(records)/2 > o.tail {
				records = o.last(records) // bounds the memory for a long log
			}
		}
	}
}

func (o options) shows(r *api.AuditRecord) bool {
	forwarded := r.Transport == "swarm" && strings.Contains(r.Detail, " "+o.user+" (") // the principal is then a manager
	return (o.user == "" || r.Principal == o.user || forwarded) && (o.since == 0 || time.Since(r.Time) <= o.since)
}

func (o options) print(out io.Writer, records []record) error {
	if o.format == "json" {
		return apiclient.PrintJSONLines(out, records)
	}
	w, heading := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0), "TIME\tUSER\tFROM\tREQUEST\tOBJECT\tRESULT"
	if o.wide {
		heading += "\tNAME\tNODE"
	}
	_, _ = fmt.Fprintln(w, heading)
	for _, r := range records {
		result := fmt.Sprint(r.Status)
		if r.Decision != "allow" {
			result += " denied"
		}
		object := r.Object
		if o.forPerson && !o.wide {
			object = cmp.Or(o.names[object], object)
		}
		cells := []string{r.Time.Local().Format(time.DateTime), r.Principal, r.Transport + " " + r.Detail, r.Pattern, object, result}
		if o.wide {
			cells = append(cells, cmp.Or(o.names[r.Object], "-"), r.Node)
		}
		apiclient.PrintRow(w, cells...)
	}
	return w.Flush()
}

func reportVerdicts(notes io.Writer, verdicts []api.AuditVerdict) (err error) {
	for _, v := range verdicts {
		switch log := apiclient.Printable(v.Log); {
		case v.Damage != "":
			err = errors.Join(err, fmt.Errorf("%s: the audit log's hash chain is broken, and later records are not shown: %s", log, apiclient.Printable(v.Damage)))
		case v.Last > 0:
			_, _ = fmt.Fprintf(notes, "%s: records %d to %d are verified\n", log, v.First, v.Last)
		}
	}
	return err
}
