package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"skep/admin/cli/migrate/plan"
	"skep/store/durable"
)

// phase says how far a move has got. It is written before the work that it allows.
type phase string

const (
	// While stopping, Docker's services are removed, and the last copies made.
	stopping phase = "stopping"
	// While placing, the copies become Skep's volumes.
	placing phase = "placing"
	// From starting on, Skep's volumes may have newer data than Docker's.
	starting phase = "starting"
	moved    phase = "moved"
	// While returning, Skep's services are removed, and the last copies made.
	returning phase = "returning"
	// While swapping, the copies become Docker's volumes.
	swapping phase = "swapping"
	// From restarting on, Docker's volumes may have newer data than Skep's.
	restarting phase = "restarting"
	// abandoning is the return of a group that Skep has never run.
	abandoning phase = "abandoning"
)

// entry is a group that has left Docker.
type entry struct {
	plan.Group
	Phase phase
	// Round names the last copies, in either direction.
	Round string
	// Logins has the names of the services that have a registry login.
	Logins []string
}

// journal is the one file that the commands keep. It has specs, but no value of a secret and no login.
type journal struct {
	// Docker and Skep are the IDs of the swarms.
	Docker, Skep string
	Moves        []*entry
	// Copied has Docker's IDs of the secrets, configs and nodes that were copied.
	Copied map[string]bool
	// Pins has the constraints that a return has added, with spaces between them, by the name of the service.
	Pins map[string]string
	// Targets and Via are the flags --node and --via of a move to other machines.
	Targets, Via map[string]string

	path string
	lock *os.File
}

func (s *session) openJournal(ctx context.Context) error {
	from, err := s.docker.manager(ctx)
	if err != nil {
		return err
	}
	to, err := s.skep.manager(ctx)
	if err != nil {
		return err
	}
	s.journal, err = open(s.journalDir, from.Swarm.Cluster.ID, to.Swarm.Cluster.ID)
	return err
}

func open(dir, docker, skep string) (j *journal, err error) {
	j = &journal{Docker: docker, Skep: skep, Copied: map[string]bool{}, Pins: map[string]string{}, path: filepath.Join(dir, "journal.json")}
	if j.lock, err = lock(dir); err != nil {
		return nil, fmt.Errorf("open the journal in %s: %w", dir, err)
	}
	text, err := os.ReadFile(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return j, nil
	}
	if err == nil {
		err = json.Unmarshal(text, j)
	}
	if err == nil && (j.Docker != docker || j.Skep != skep) {
		err = errors.New("it is of other swarms: name another directory with --journal")
	}
	if err != nil {
		j.close()
		return nil, fmt.Errorf("read %s: %w", j.path, err)
	}
	return j, nil
}

func (j *journal) close() { _ = j.lock.Close() }

func (j *journal) save() error {
	text, err := json.MarshalIndent(j, "", "\t")
	if err == nil {
		err = durable.ReplaceFile(j.path, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the journal: %w", err)
	}
	return nil
}

func (j *journal) enter(e *entry, p phase) error {
	e.Phase = p
	return j.save()
}

// find returns the entry with one of the names, or nil.
func (j *journal) find(names []string) *entry {
	for _, e := range j.Moves {
		if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(e.Names, name) }) {
			return e
		}
	}
	return nil
}

// checkNames makes the user name all of a group and nothing else, so that nothing stops by surprise.
func checkNames(verb string, g *plan.Group, names []string) error {
	if slices.Equal(slices.Compact(slices.Sorted(slices.Values(names))), g.Names) {
		return nil
	}
	return fmt.Errorf("one command takes one group, which is all that shares networks or volumes: run skep migrate %s %s", verb, title(g))
}
