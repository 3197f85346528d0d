// SPDX-License-Identifier: Apache-2.0

package migrateapi

import (
	"encoding/json"
	"os"
	"path/filepath"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/durable"
)

// The journal is where the command runs, and no node can read it there. So the command tells one
// node which groups are on their way, and that node reports them as its problems.

// unfinishedFile has a name that no volume can have, because it lies among the copies.
const unfinishedFile = ".unfinished"

func (a *API) report(moves []api.UnfinishedMove) error {
	text, err := json.Marshal(moves)
	if err == nil {
		err = os.MkdirAll(a.Dir, 0o700)
	}
	if err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(a.Dir, unfinishedFile), text, 0o600)
}

// Problems returns the unfinished moves that a node was told of. dir is [API.Dir].
func Problems(dir string) (all []problems.Problem) {
	file := filepath.Join(dir, unfinishedFile)
	var moves []api.UnfinishedMove
	if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &moves) != nil {
		return nil
	}
	for _, m := range moves {
		p := problems.New(problems.MigrationUnfinished, "", m.Group, m.State).WithPart(m.Group).WithDetails(m.Newest + " has the newest data")
		if m.Back != "" {
			p = p.WithDetails("to return to Docker instead: " + m.Back)
		}
		all = append(all, p.WithDetails("if Docker is gone for good, end this notice by removing "+file).
			WithHint("on "+m.Host+": "+m.Next+"  # unless it still runs"))
	}
	return all
}
