// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"skep/admin/api"
	"skep/admin/cli/migrate/plan"
)

// finish implements skep migrate finish. Once every group of services has moved, it removes what the migration has
// left behind: copies of volumes that were never used, and the helper that was installed on Docker's machines for a
// move to other machines. It deletes nothing of Docker's, and tells the user how to do that.
func (s *session) finish(ctx context.Context, _ []string) error {
	var groups []plan.Group
	for _, e := range s.journal.Moves {
		if e.Phase != moved {
			return s.unfinished(e)
		}
		groups = append(groups, e.Group)
	}
	st, err := s.readForFinish(ctx, groups)
	if err != nil {
		return err
	}
	if left := plan.Make(plan.Input{Docker: st.Docker}).Groups; len(left) > 0 {
		return errors.New("there are services left in Docker: remove them, or run: " + s.command("move", &entry{Group: left[0]}))
	}
	f := plan.MakeFinish(st.Input, groups)
	if len(f.Refusals) > 0 {
		return errors.New("nothing was deleted, because:\n  " + strings.Join(f.Refusals, "\n  "))
	}
	// These copies are safe to delete. Either the copy has become a volume and only its records are left, or Docker
	// still has the original: see [plan.MakeFinish].
	for _, v := range f.Discard {
		if _, err = s.step(ctx, st, api.MigrateStep{Action: api.MigrateDiscard, DockerNode: v.Node, Volume: v.Name, Round: "finish"}); err != nil {
			return err
		}
	}
	for _, d := range s.far {
		if err = d.Tidy(ctx); err != nil {
			return fmt.Errorf("remove the helper container on %s: %w", d.Host, err)
		}
	}
	s.say("All services have moved, and none of Docker's data was deleted.")
	s.showFindings(f.Findings)
	s.say("Removing Docker stops its standalone containers, and you can no longer move back. Once you have a backup from Skep, run this on each Docker machine:")
	s.say("  systemctl disable --now docker.socket docker")
	s.say("Then add unix:///run/docker.sock to admin.listen in the node files, if programs expect Docker's socket.")
	s.say("When you no longer need any data that was left in Docker, delete %s and %s to free disk space.", st.Docker.Root, s.flags.journalDir)
	return nil
}

// readForFinish returns the state of both swarms, including what each machine has of the groups' volumes and of the
// copies.
func (s *session) readForFinish(ctx context.Context, groups []plan.Group) (st *state, err error) {
	st = &state{Input: plan.Input{Targets: s.targets}}
	if st.Docker, err = s.readDocker(ctx); err != nil {
		return nil, err
	}
	// A survey asks every node what its machine has, but gives details only for the volumes that it names. So a
	// first survey finds the names of the copies, and readSkep makes a second one.
	first, err := s.survey(ctx, nil)
	if err != nil {
		return nil, err
	}
	query := url.Values{}
	for _, a := range first {
		for _, c := range a.Copies {
			query.Add("volume", c.Name)
		}
	}
	for _, g := range groups {
		for _, v := range g.Volumes {
			query.Add("volume", v.Name)
		}
	}
	st.Skep, err = s.readSkep(ctx, query)
	return st, err
}
