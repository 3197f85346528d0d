package apiclient

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// PrintRow writes a row of a table for a tabwriter, with each cell made [Printable].
func PrintRow(table io.Writer, cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = Printable(cell)
	}
	_, _ = fmt.Fprintln(table, strings.Join(row, "\t"))
}

// PrintJSONLines prints one JSON object per line, as Docker's lists do.
func PrintJSONLines[T any](out io.Writer, list []T) error {
	for _, each := range list {
		if err := json.NewEncoder(out).Encode(each); err != nil {
			return err
		}
	}
	return nil
}
