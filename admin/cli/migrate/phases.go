// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"fmt"
	"slices"
)

// A command can be killed at any moment, and must neither leave a service running in both swarms nor lose the newest
// data. A group of services therefore moves in phases, which the journal records on disk:
//
//   - move: stopping, placing, starting, moved.
//   - back: returning, swapping, restarting, and then Docker runs the group again.
//   - back, if Skep has never run the group: abandoning.

// phase says how far a group has got. Its values are in the journals of released versions.
type phase string

const (
	stopping   phase = "stopping"
	placing    phase = "placing"
	starting   phase = "starting"
	moved      phase = "moved"
	returning  phase = "returning"
	swapping   phase = "swapping"
	restarting phase = "restarting"
	abandoning phase = "abandoning"
	// home means that Docker runs the group, which then has no entry in the journal.
	home phase = ""
)

// The names of the engines.
const (
	nameOfDocker = "Docker"
	nameOfSkep   = "Skep"
)

// stage describes a phase. The journal is synced with the phase before its work begins,
// and the work can be repeated. So a command that is killed leaves the phase whose work was under way.
type stage struct {
	phase phase
	// verb is the command that does the work.
	verb string
	// newest is the engine whose volumes have the newest data. It changes to an engine before that
	// engine can start a task, and from it only when the other has a verified copy in place.
	newest string
	// state tells the user what to expect of the services.
	state string
	// work is nil if there is nothing to do, and next is the phase that follows it.
	work func(*session, context.Context, *state, *entry) error
	next phase
	// back is the phase in which the command back begins. It follows from newest: data returns only
	// if Skep may have written.
	back phase
}

func stages() []stage {
	return []stage{
		// Docker's services are removed, and the last copy is made beside Skep's volumes. A crash leaves
		// some or all services removed, and a copy that nothing mounts. Docker's volumes were only read.
		{
			phase: stopping, verb: "move", newest: nameOfDocker, work: (*session).stop, next: placing, back: abandoning,
			state: "its services are being removed from Docker",
		},
		// The copies are renamed into Skep's volumes. A crash leaves some of them placed, and no service
		// on either side. Nothing has mounted them, so they equal Docker's.
		{
			phase: placing, verb: "move", newest: nameOfDocker, work: (*session).place, next: starting, back: abandoning,
			state: "it runs in neither swarm, and Skep's volumes are being created",
		},
		// Skep's services are created and checked. A crash leaves some of them running, and any may have
		// written, so Docker's volumes count as outdated from here on.
		{
			phase: starting, verb: "move", newest: nameOfSkep, work: (*session).start, next: moved, back: returning,
			state: "it has left Docker, and has not passed its checks in Skep yet",
		},
		// Skep runs the group. Docker's volumes are as they were at the move.
		{phase: moved, verb: "move", newest: nameOfSkep, back: returning},
		// Skep's services are removed, and the last copy is made beside Docker's volumes. A crash leaves
		// some or all services removed, and a copy that nothing mounts. Skep's volumes were only read.
		{
			phase: returning, verb: "back", newest: nameOfSkep, work: (*session).leave, next: swapping, back: returning,
			state: "its services are being removed from Skep",
		},
		// The copies are exchanged with Docker's volumes. A crash leaves some of Docker's new and some
		// outdated, so only Skep has all the newest data. A mark on each keeps it from being exchanged twice.
		{
			phase: swapping, verb: "back", newest: nameOfSkep, work: (*session).swap, next: restarting, back: swapping,
			state: "it runs in neither swarm, and Docker's volumes are being replaced",
		},
		// Docker's services are created, and once they run, Skep's volumes are removed. A crash leaves some
		// services running, and any may have written. So nothing is copied from Skep again.
		{
			phase: restarting, verb: "back", newest: nameOfDocker, work: (*session).restart, next: home, back: restarting,
			state: "it has left Skep, and its services are being created in Docker",
		},
		// Docker's services are created again after a move that Skep has never run. Nothing is copied. A crash
		// leaves some of them running on Docker's own volumes, which have been the newest all along.
		{
			phase: abandoning, verb: "back", newest: nameOfDocker, work: (*session).abandonMove, next: home, back: abandoning,
			state: "its move was canceled, and its services are being created in Docker",
		},
	}
}

// stage returns the row of the entry's phase, or the zero stage for an unknown phase, which open refuses.
func (e *entry) stage() stage {
	all := stages()
	if i := slices.IndexFunc(all, func(s stage) bool { return s.phase == e.Phase }); i >= 0 {
		return all[i]
	}
	return stage{}
}

// walk does the work of one phase after the other, until the group has moved or is back in Docker.
func (s *session) walk(ctx context.Context, e *entry) error {
	st, err := s.reread(ctx)
	for current := e.stage(); err == nil && current.work != nil; current = e.stage() {
		if err = current.work(s, ctx, st, e); err == nil {
			err = s.enter(ctx, e, current.next)
		}
	}
	return err
}

// enter syncs the journal with a new phase, and has skep status show it.
func (s *session) enter(ctx context.Context, e *entry, p phase) error {
	e.Phase = p
	if p == home {
		s.journal.Moves = slices.DeleteFunc(s.journal.Moves, func(o *entry) bool { return o == e })
	}
	if err := s.journal.save(); err != nil {
		return err
	}
	return s.report(ctx)
}

// unfinished returns the error for a group that an interrupted command has left in the middle of a move.
func (s *session) unfinished(e *entry) error {
	return fmt.Errorf("an earlier command was interrupted; finish it first by running: %s", s.command(e.stage().verb, e))
}
