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

// entry is a group that has left Docker, or is on its way in either direction.
type entry struct {
	plan.Group
	Phase phase
	// Round names the last copies, in either direction. A node uses a copy only if it has this name, so
	// never one from a move that was given up.
	Round string
	// Logins has the names of the services that have a registry login.
	Logins []string
	// Answers is what answered while Docker ran the group.
	Answers []Check `json:",omitempty"`
	// Added says what has changed in Skep since the move, and does not return. It is set when a return begins.
	Added []string `json:",omitempty"`
}

// journal is the one file that the commands keep. A move removes Docker's services, so the journal has the
// only copy of their specs, and lets a command continue after a crash or go back. It has no value of a
// secret and no login.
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
	// Reporter is the ID of the node of Skep that shows unfinished moves in skep status.
	Reporter string `json:",omitempty"`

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
	s.manager = to.Swarm.NodeID
	s.journal, err = open(s.flags.journalDir, from.Swarm.Cluster.ID, to.Swarm.Cluster.ID)
	return err
}

// open locks and reads the journal in dir. docker and skep are the IDs of the swarms that it must be for.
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
	// The phases of other swarms would make the command remove and overwrite the wrong things here.
	ofOtherSwarms := j.Docker != docker || j.Skep != skep
	if err == nil && ofOtherSwarms {
		err = errors.New("the journal belongs to a migration between other swarms: specify another directory with --journal")
	}
	for _, e := range j.Moves {
		if err == nil && e.stage().verb == "" {
			// Without the phase, we cannot tell which side has the newest data.
			err = fmt.Errorf("%s is in the phase %q, which this version of Skep does not know: use the version that started the move", title(&e.Group), e.Phase)
		}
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
	return fmt.Errorf("services that share networks or volumes move together, and each command must name exactly one such group: run 'skep migrate %s %s'", verb, title(g))
}
