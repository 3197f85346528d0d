package volumes

import (
	"maps"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// action is what a step does.
type action string

const (
	activate   action = "activate"
	confirm    action = "confirm"
	dropMirror action = "delete the mirror"
	precopy    action = "copy for a move"
	finish     action = "finish a move"
	unpack     action = "unpack a backup"
	refresh    action = "copy to a standby"
	backup     action = "back up"
	verify     action = "verify a backup"
	demote     action = "demote"
	setAside   action = "set aside"
	drop       action = "delete"
)

// step is a request about one volume. node is where it writes, or the home for a backup.
type step struct {
	action action
	ref    volumerpc.Ref
	node   string
	// role is that of the directory to set aside or delete, and move the ID of the step's move.
	role volumerpc.Role
	move string
	// with has the IDs of the volumes that are copied to a standby, or backed up, together with ref's, between spaces.
	with string
	// last is set for the round after the tasks have stopped for a shutdown. No option slows it down.
	last bool
	// terms are those of a backup or a verification: see termsOf.
	terms string
	// trustsHome is set if the directory is given up because the home has its data.
	trustsHome bool
	// seen is the home that is to be confirmed.
	seen volumerpc.Seen
}

func refOf(v *object.Volume) volumerpc.Ref {
	return volumerpc.Ref{ID: v.ID, Name: v.Name, Epoch: v.Epoch}
}

// steps returns the steps that should begin. It is called only if decide has changed nothing.
func (r *round) steps() (steps []step) {
	for _, v := range r.drafts {
		if r.surveyed(v) {
			steps = slices.Concat(steps, r.work(v))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.dirs)) {
		for _, d := range r.dirs[id] {
			if a := r.tidy(r.byID[id], &d); a != "" {
				steps = append(steps, tidyStep(a, r.byID[id], &d))
			}
		}
	}
	return steps
}

// tidyStep returns the step that does with a directory what tidy has decided. v may be nil.
func tidyStep(a action, v *object.Volume, d *dir) step {
	lives := v != nil && !v.Removing
	hasOwnData := d.Whole() && d.Role != volumerpc.Unpacked
	return step{action: a, ref: d.Ref, node: d.node, role: d.Role, trustsHome: lives && hasOwnData}
}

// work returns the steps that a record asks for.
func (r *round) work(v *object.Volume) (steps []step) {
	add := func(a action, node, move string) {
		if r.up(node) {
			steps = append(steps, step{action: a, ref: refOf(v), node: node, move: move})
		}
	}
	restores := v.Move != nil && v.Move.Restore != nil
	unpacks := restores && v.Move.Phase == object.MoveCopying && !v.Removing
	if unpacks {
		add(unpack, v.Move.To, v.Move.ID) // a restore needs no home that works
	}
	switch {
	case v.Removing:
		// Its directories are deleted by tidy.
	case unpacks && !r.healthy(v):
		// There is nothing to copy meanwhile.
	case rules.OnFailedDisk(r.snap, v.Home, v.Name) != "":
		return nil // it waits for the disk, or for a promotion
	case v.Origin != "" && v.Rival == "":
		// The record has a new epoch, which its home has not begun yet.
		if r.mayActivate(v) {
			add(activate, v.Home, "")
		}
	case !r.confirmed(v):
		// Nothing is copied from a home that may have come back with an older disk.
		home := r.openHome(v)
		answers := r.healthy(v) && home != nil
		if answers && r.reconciler.compared(v, home) {
			steps = append(steps, step{action: confirm, ref: refOf(v), node: v.Home, seen: r.reconciler.seen(v, home)})
		}
	case v.Move != nil:
		if a := r.moveAction(v); a != "" {
			add(a, v.Move.To, v.Move.ID)
		}
		steps = append(steps, r.copier.refreshSteps(v)...)
	default:
		steps = r.copier.refreshSteps(v)
	}
	return append(steps, r.backups.backupSteps(v)...)
}

// mayActivate reports whether the home may be given its new epoch now.
func (r *round) mayActivate(v *object.Volume) bool {
	mayHaveFormerData := rules.Anew(v) && (!r.disks.known(place{v.ID, v.Home}) || r.formerDir(v) != nil)
	if mayHaveFormerData {
		return false // the node would go on with what it has, so tidy clears that away first
	}
	if v.Origin == object.OriginNew {
		return r.reconciler.mayCreate(v)
	}
	// The data that a promotion replaces cannot be set aside while a task still has it.
	replaces := v.Origin == object.OriginKept || v.Origin == object.OriginBackup
	return !replaces || !r.inUse(v)
}

// moveAction returns the step that the phase of a move needs, or nothing.
func (r *round) moveAction(v *object.Volume) action {
	switch m := v.Move; {
	case m.Restore != nil || !r.takesCopy(v, m.To):
		// A restore sends nothing from the home, and a target may have data that must be set aside first.
	case m.Phase == object.MoveCopying:
		return precopy
	case m.Phase == object.MoveStopping && !r.inUse(v):
		return finish
	}
	return ""
}

// takesCopy reports whether a round may write to a node. The volume is confirmed.
func (e *evidence) takesCopy(v *object.Volume, node string) bool {
	d := e.dirOn(v, node)
	c := rules.CopyOn(v, node)
	switch {
	case !e.disks.known(place{v.ID, node}), c != nil && c.Ahead:
		return false // it has, or may have, writes that the home lacks
	case d == nil || !d.Whole():
		return true // there is nothing to lose
	}
	// A whole copy is overwritten only by its descendant.
	return d.Role == volumerpc.Copy && e.standingOf(v, e.openHome(v), d) == covered
}

// obsolete reports whether a step that is running is to be interrupted.
func (r *round) obsolete(s step) bool {
	v := r.byID[s.ref.ID]
	removed := v == nil || v.Removing
	switch {
	case r.gone(s.node):
		return true
	case slices.Contains([]action{demote, setAside, drop, dropMirror}, s.action):
		return false // these are for directories that the record no longer wants
	case removed || !current(v, s):
		return true
	case s.action != unpack && r.gone(v.Home):
		return true // every other step needs the home
	case s.action == refresh:
		return r.copier.refreshObsolete(s) || !s.last && r.lastRoundDue(r.volumesOf(s), s.node)
	default:
		return s.onBackups() && backupObsolete(r.volumesOf(s), s)
	}
}

// current reports whether a record is still at the epoch and in the move that a step is for.
func current(v *object.Volume, s step) bool {
	sameMove := v.Move != nil && v.Move.ID == s.move
	return v.Epoch == s.ref.Epoch && (s.move == "" || sameMove)
}
