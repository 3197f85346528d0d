package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// listAll implements skep volume ls --all. It lists every directory with data of a volume, on every node: the data
// in use, its copies, and older data that was kept. The ID of such a data directory is the argument
// for skep volume promote --data and skep volume discard.
func (c commands) listAll(ctx context.Context, cmd *cobra.Command) error {
	format, _ := cmd.Flags().GetString("format") // it is one of Docker's flags
	// --all itself counts as a flag.
	allowed := 1
	if format == "json" {
		allowed++
	}
	if cmd.Flags().NFlag() > allowed {
		return errors.New("--all can only be combined with --format json")
	}
	var all api.DataDirs
	if err := c.get(ctx, "/skep/volume-data", &all); err != nil {
		return err
	}
	for _, u := range all.Unheard {
		_, _ = fmt.Fprintln(c.docker.Err(), apiclient.Printable(fmt.Sprintf("Node %s may have more volume data, but could not be queried: %s.", u.Node, u.Why)))
	}
	if format == "json" {
		return apiclient.PrintJSONLines(c.docker.Out(), all.Pieces)
	}
	rows := [][]string{{"VOLUME", "NODE", "KIND", "SIZE", "FILES", "LAST WRITE", "ID", "NOTE"}}
	for _, d := range all.Pieces {
		rows = append(rows, dataDirRow(all.Now, d))
	}
	return c.table(rows)
}

// dataDirRow returns the cells of the table for one data directory. Unknown values are left empty.
func dataDirRow(now time.Time, d api.DataDir) []string {
	var bytes, files, written, note string
	id := d.ID
	if d.Size >= 0 {
		bytes, files = size(d.Size), strconv.FormatInt(d.Files, 10)
	}
	if !d.LastWrite.IsZero() {
		written = api.Age(now, d.LastWrite) + " ago"
	}
	switch {
	case d.Recorded:
		// Its node has not answered, so no command could use the ID.
		id = ""
		note = "as last recorded"
	case !d.Whole: // it cannot be used
		note = "not whole"
	case d.Kind == api.DataDirEarlier || d.Kind == api.DataDirBeforeLoss:
		// A user looks for the state before a mistake, and an age such as 3h is too coarse for that.
		note = "taken " + d.Taken.Local().Format(time.DateTime)
		if d.Local != "" {
			note += ", local volume " + d.Local
		}
	case d.Local != "" && d.Local != d.Volume:
		note = "local volume " + d.Local
	case !d.Taken.IsZero():
		note = "taken " + api.Age(now, d.Taken) + " ago"
	}
	return []string{d.Volume, d.Node, string(d.Kind), bytes, files, written, id, note}
}
