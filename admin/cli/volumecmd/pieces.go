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
// in use, its copies, and older data that was kept. The API calls such a directory a piece. Its ID is the argument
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
	var all api.Pieces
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
	for _, p := range all.Pieces {
		rows = append(rows, pieceRow(all.Now, p))
	}
	return c.table(rows)
}

// pieceRow returns the cells of the table for one piece. Unknown values are left empty.
func pieceRow(now time.Time, p api.Piece) []string {
	var bytes, files, written, note string
	id := p.ID
	if p.Size >= 0 {
		bytes, files = size(p.Size), strconv.FormatInt(p.Files, 10)
	}
	if !p.LastWrite.IsZero() {
		written = api.Age(now, p.LastWrite) + " ago"
	}
	switch {
	case p.Recorded:
		// Its node has not answered, so no command could use the ID.
		id = ""
		note = "as last recorded"
	case !p.Whole: // it cannot be used
		note = "not whole"
	case p.Kind == api.PieceEarlier || p.Kind == api.PieceBeforeLoss:
		// A user looks for the state before a mistake, and an age such as 3h is too coarse for that.
		note = "taken " + p.Taken.Local().Format(time.DateTime)
		if p.Local != "" {
			note += ", local volume " + p.Local
		}
	case p.Local != "" && p.Local != p.Volume:
		note = "local volume " + p.Local
	case !p.Taken.IsZero():
		note = "taken " + api.Age(now, p.Taken) + " ago"
	}
	return []string{p.Volume, p.Node, string(p.Kind), bytes, files, written, id, note}
}
