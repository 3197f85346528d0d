package volumes

import (
	"maps"
	"slices"
	"time"

	"skep/appliance/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// action is what a step does.
type action string

const (
	activate action = "activate"
	precopy  action = "copy for a move"
	finish   action = "finish a move"
	unpack   action = "unpack a backup"
	refresh  action = "copy to a standby"
	backup   action = "back up"
	verify   action = "verify a backup"
	demote   action = "demote"
	setAside action = "set aside"
	drop     action = "delete"
)

// step is a request about one volume. node is where it writes, or the home for a backup.
type step struct {
	action action
	ref    volumerpc.Ref
	node   string
	// role is that of the directory to set aside or delete, and move the ID of the step's move.
	role volumerpc.Role
	move string
	// terms are those of a backup or a verification: see termsOf.
	terms string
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
				steps = append(steps, step{action: a, ref: d.Ref, node: d.node, role: d.Role})
			}
		}
	}
	return steps
}

// work returns the steps that a record asks for.
func (r *round) work(v *object.Volume) (steps []step) {
	add := func(a action, node, move string) {
		if r.up(node) {
			steps = append(steps, step{action: a, ref: refOf(v), node: node, move: move})
		}
	}
	switch {
	case v.Removing:
	case v.Move != nil && v.Move.Restore != nil && v.Move.Phase == object.MoveCopying:
		add(unpack, v.Move.To, v.Move.ID)
	case v.Origin != "" && v.Rival == "":
		add(activate, v.Home, "")
	case !r.healthy(v):
	case v.Move != nil:
		if a := r.moveAction(v); a != "" {
			add(a, v.Move.To, v.Move.ID)
		}
	default:
		for _, c := range v.Copies {
			if standby(&c) && r.takesCopy(v, c.Node) && r.roundDue(v, &c) {
				add(refresh, c.Node, "")
			}
		}
	}
	return append(steps, r.backupSteps(v)...)
}

func (r *round) moveAction(v *object.Volume) action {
	switch m := v.Move; {
	case m.Restore != nil || !r.takesCopy(v, m.To):
	case m.Phase == object.MoveCopying:
		return precopy
	case m.Phase == object.MoveStopping && !r.inUse(v):
		return finish
	}
	return ""
}

// takesCopy reports whether a node is known to have nothing that must first be demoted or set aside.
func (r *round) takesCopy(v *object.Volume, node string) bool {
	d, c := r.dirOn(v, node), rules.CopyOn(v, node)
	return r.disks.known(place{v.ID, node}) && (d == nil || d.Role == volumerpc.Copy) && (c == nil || !c.Ahead)
}

// tidy returns what to do with a directory, if anything. v is nil if it has no record.
func (r *round) tidy(v *object.Volume, d *dir) action {
	partial := d.Role == volumerpc.Unpacked || d.Role == volumerpc.Copy && d.Taken == 0
	switch {
	case v == nil && partial:
		return drop
	case v == nil:
		return setAside
	case v.Removing && !r.inUse(v):
		return drop
	case v.Removing || !r.surveyed(v):
		return ""
	case d.Role == volumerpc.Unpacked:
		if v.Move != nil && v.Move.Restore != nil && v.Move.To == d.node || v.Origin == object.OriginBackup && v.Home == d.node {
			return ""
		}
		return drop
	case d.node == v.Home || v.Rival != "":
		return ""
	}
	return r.tidyCopy(v, d, rules.CopyOn(v, d.node))
}

// tidyCopy is tidy for a directory on another node than the home. c may be nil.
func (r *round) tidyCopy(v *object.Volume, d *dir, c *object.VolumeCopy) action {
	switch {
	case c != nil && c.Ahead:
		return setAside
	case formerHome(c, d) && r.expired(v, c):
		return drop // a disk that is full cannot make it a copy
	case formerHome(c, d):
		return demote
	case d.Role != volumerpc.Copy:
		return setAside
	case v.Move != nil && v.Move.To == d.node || c != nil && standby(c):
		return ""
	case d.Taken == 0:
		return drop
	case c != nil && r.expired(v, c):
		return drop
	}
	return ""
}

// expired reports whether a copy's time is over, and the home has just been seen with the data.
func (r *round) expired(v *object.Volume, c *object.VolumeCopy) bool {
	return c.Until != 0 && r.reached(time.Unix(0, c.Until)) && r.healthy(v) && r.disks.known(place{v.ID, v.Home})
}

// obsolete reports whether a step that is running is to be interrupted.
func (r *round) obsolete(s step) bool {
	v := r.byID[s.ref.ID]
	switch {
	case r.gone(s.node):
		return true
	case s.action == demote || s.action == setAside || s.action == drop:
		return false
	case v == nil || v.Removing || !current(v, s) || s.action != unpack && r.gone(v.Home):
		return true
	case s.action == refresh:
		c := rules.CopyOn(v, s.node)
		return v.Move != nil || c == nil || !standby(c)
	default:
		return s.onBackups() && backupObsolete(v, s)
	}
}

// current reports whether a record is still at the epoch and in the move that a step is for.
func current(v *object.Volume, s step) bool {
	return v.Epoch == s.ref.Epoch && (s.move == "" || v.Move != nil && v.Move.ID == s.move)
}
