// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"skep/admin/api"
)

// command returns the command line that a user would type to apply verb, such as "move" or "back", to a group.
func (s *session) command(verb string, e *entry, options ...string) string {
	words := []string{"skep migrate", verb}
	if s.flags.from != defaultFrom {
		words = append(words, "--from", api.ShellWord(s.flags.from))
	}
	if dir, err := filepath.Abs(s.flags.journalDir); err == nil && dir != defaultJournal {
		words = append(words, "--journal", api.ShellWord(dir))
	}
	return strings.Join(append(append(words, options...), title(&e.Group)), " ")
}

// report makes skep status show the groups that are in the middle of a move, whose services may be down. Nodes
// cannot read the journal, so the command sends the list to one node, which the journal remembers as Reporter.
//
// A failure to reach that node is ignored, because it must not hold up a move while services are stopped. Only an
// error in saving the journal is returned.
func (s *session) report(ctx context.Context) error {
	host, _ := os.Hostname()
	step := api.MigrateStep{Action: api.MigrateReport}
	for _, e := range s.journal.Moves {
		if current := e.stage(); current.work != nil { // the group has not fully moved
			m := api.UnfinishedMove{Group: title(&e.Group), State: current.state, Newest: current.newest, Next: s.command(current.verb, e), Host: host}
			if current.verb != "back" {
				m.Back = s.command("back", e)
			}
			step.Unfinished = append(step.Unfinished, m)
		}
	}
	tell := func(node string) bool {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := FarNode{Manager: s.skep, ID: node}.Step(limited, step)
		return err == nil
	}
	// The node that was told before must be told again, or its notice would stay.
	if s.journal.Reporter != "" && tell(s.journal.Reporter) {
		return nil
	}
	// No node has the notice yet, or that node does not answer. The manager that we talk to takes over.
	managerTried := s.journal.Reporter == s.manager
	if len(step.Unfinished) == 0 || managerTried {
		return nil
	}
	if !tell(s.manager) {
		return nil
	}
	s.journal.Reporter = s.manager
	return s.journal.save()
}
