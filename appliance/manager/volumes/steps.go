package volumes

import (
	"maps"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A step is a request that makes a node's disk agree with a volume's record, such as a sync or a deletion. This file
// derives the steps from the records and the inventories. work.go decides which of them may start now, and job.go
// carries them out.
//
// The record is the volume's desired state in the store, and an inventory is a node's list of its volume directories.
// The home is the node whose directory the tasks use, and the epoch increases with each change of home.

// action is what a step does. Its value appears in the log.
type action string

const (
	activate   action = "activate"          // make a directory the home in a new epoch
	confirm    action = "confirm"           // let tasks start on a home whose data was checked
	dropMirror action = "delete the mirror" // the mirror is the home's local snapshot
	precopy    action = "copy for a move"   // while the tasks still run
	finish     action = "finish a move"     // close the home, and send the last changes
	unpack     action = "unpack a backup"   // for a restore
	refresh    action = "copy to a standby"
	backup     action = "back up"
	verify     action = "verify a backup"
	demote     action = "demote"    // turn a former home into a copy
	setAside   action = "set aside" // rename a directory, and keep it for the user
	drop       action = "delete"
)

// step is a request about one volume. node is the node that it writes to, or the home for a backup. A step is a map
// key, so all of its fields must be comparable.
type step struct {
	action action
	ref    volumerpc.Ref
	node   string
	// role is that of the directory to set aside or delete, and move the ID of the step's move.
	role volumerpc.Role
	move string
	// with has the IDs of the other volumes that are synced or backed up together with ref's. They are joined by spaces,
	// because a slice is not comparable; [step.ids] splits them.
	with string
	// last is set for the final sync, after the tasks have stopped for a shutdown. The options rate and max_pause do not
	// apply to it.
	last bool
	// quick is set for a sync between the regular ones: see quick.go.
	quick bool
	// settings are those of a backup or a verification: see backupSettings.
	settings string
	// trustsHome is set if the directory may be given up only because the home has its data.
	trustsHome bool
	// seen is the state of the home that a confirm step confirms.
	seen volumerpc.Seen
}

func refOf(v *object.Volume) volumerpc.Ref {
	return volumerpc.Ref{ID: v.ID, Name: v.Name, Epoch: v.Epoch}
}

// steps returns the steps that should start. It is called only if decide has changed nothing.
func (p *pass) steps() (steps []step) {
	for _, v := range p.drafts {
		if p.polled(v) {
			steps = slices.Concat(steps, p.stepsFor(v))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.dirs)) {
		for _, d := range p.dirs[id] {
			if a := p.cleanupAction(p.byID[id], &d); a != "" {
				steps = append(steps, cleanupStep(a, p.byID[id], &d))
			}
		}
	}
	return steps
}

// cleanupStep returns the step that carries out the action a, from cleanupAction, on a directory. v may be nil.
func cleanupStep(a action, v *object.Volume, d *dir) step {
	lives := v != nil && !v.Removing
	hasOwnData := d.Whole() && d.Role != volumerpc.Unpacked
	return step{action: a, ref: d.Ref, node: d.node, role: d.Role, trustsHome: lives && hasOwnData}
}

// stepsFor returns the steps that a record calls for.
func (p *pass) stepsFor(v *object.Volume) (steps []step) {
	add := func(a action, node, move string) {
		if p.up(node) {
			steps = append(steps, step{action: a, ref: refOf(v), node: node, move: move})
		}
	}
	restores := v.Move != nil && v.Move.Restore != nil
	unpacks := restores && v.Move.Phase == object.MoveCopying && !v.Removing
	switch {
	case restores && v.Move.Restore.Live:
		steps = p.cloneSteps(v)
	case unpacks && !p.awaitsLoader(v):
		add(unpack, v.Move.To, v.Move.ID) // a restore needs no home that works
	}
	switch {
	case v.Removing:
		// Its directories are deleted by the cleanup steps.
	case unpacks && !p.healthy(v):
		// There is nothing to copy meanwhile.
	case rules.OnFailedDisk(p.snap, v.Home, v.Name) != "":
		return nil // it waits for the disk, or for a promotion
	case v.Origin != "" && v.Rival == "":
		// The record has a new epoch, which its home has not activated yet.
		if p.mayActivate(v) {
			add(activate, v.Home, "")
		}
	case !p.confirmed(v):
		// Nothing is copied from a home that may have come back with an older disk.
		home := p.openHome(v)
		answers := p.healthy(v) && home != nil
		if answers && p.reconciler.readyToConfirm(v, home) {
			steps = append(steps, step{action: confirm, ref: refOf(v), node: v.Home, seen: p.reconciler.confirmation(v, home)})
		}
	case v.Move != nil:
		if a := p.moveAction(v); a != "" {
			add(a, v.Move.To, v.Move.ID)
		}
		steps = append(steps, p.copier.refreshSteps(v)...)
	default:
		steps = p.copier.refreshSteps(v)
	}
	return append(steps, p.backups.backupSteps(v)...)
}

// mayActivate reports whether the home may be given its new epoch now.
func (p *pass) mayActivate(v *object.Volume) bool {
	mayHaveFormerData := rules.Anew(v) && (!p.disks.known(place{v.ID, v.Home}) || p.formerDir(v) != nil)
	if mayHaveFormerData {
		return false // the node would keep using its old directory, so that must be cleaned up first
	}
	if v.Origin == object.OriginNew {
		return p.reconciler.mayCreate(v)
	}
	// The data that a promotion replaces cannot be set aside while a task still has it.
	replaces := v.Origin == object.OriginKept || v.Origin == object.OriginBackup
	return !replaces || !p.inUse(v)
}

// moveAction returns the step that the phase of a move needs, or "".
func (p *pass) moveAction(v *object.Volume) action {
	switch m := v.Move; {
	case m.Restore != nil || !p.maySyncTo(v, m.To):
		// A restore sends nothing from the home, and a target may have data that must be set aside first.
	case m.Phase == object.MoveCopying:
		return precopy
	case m.Phase == object.MoveStopping && !p.inUse(v):
		return finish
	}
	return ""
}

// maySyncTo reports whether a sync may overwrite a node's copy of v. The caller has checked that the home is confirmed.
func (e *evidence) maySyncTo(v *object.Volume, node string) bool {
	d := e.dirOn(v, node)
	c := rules.CopyOn(v, node)
	switch {
	case !e.disks.known(place{v.ID, node}), c != nil && c.Ahead:
		return false // it has, or may have, writes that are missing on the home
	case d == nil || !d.Whole():
		return true // there is nothing to lose
	}
	// A complete copy is overwritten only by data that descends from it.
	return d.Role == volumerpc.Copy && e.compareWithHome(v, e.openHome(v), d) == covered
}

// obsolete reports whether a step that is running should be cancelled.
func (p *pass) obsolete(s step) bool {
	v := p.byID[s.ref.ID]
	removed := v == nil || v.Removing
	switch {
	case p.gone(s.node):
		return true
	case slices.Contains([]action{demote, setAside, drop, dropMirror}, s.action):
		return false // these are for directories that the record no longer wants
	case removed || !isCurrent(v, s):
		return true
	case s.action != unpack && p.gone(v.Home):
		return true // every other step needs the home
	case s.action == refresh:
		// A routine sync gives way to the final sync of a shutdown.
		return p.copier.refreshObsolete(s) || (!s.last && p.finalSyncDue(p.volumesOf(s), s.node))
	default:
		return s.isBackupOrVerify() && backupObsolete(p.volumesOf(s), s)
	}
}

// isCurrent reports whether a record is still at the epoch and in the move that a step is for.
func isCurrent(v *object.Volume, s step) bool {
	sameMove := v.Move != nil && v.Move.ID == s.move
	return v.Epoch == s.ref.Epoch && (s.move == "" || sameMove)
}
