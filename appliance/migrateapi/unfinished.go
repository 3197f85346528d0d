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

// "skep migrate" moves groups of services from Docker to Skep. If it is interrupted, a group may be left halfway, and
// "skep status" should say so. But the command's journal is on the machine where the command runs, where no node can
// read it. So the command sends the list of unfinished moves to one node, which stores it and reports each as a
// problem.

// unfinishedFile has the list. It is in the directory with the copies of Docker's volumes, so it has a name that no
// volume can have.
const unfinishedFile = ".unfinished"

// report replaces the stored list of unfinished moves.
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
		all = append(all, p.WithDetails("if Docker is gone for good, clear this problem by removing "+file).
			WithHint("on "+m.Host+": "+m.Next+"  # unless the command is still running"))
	}
	return all
}
