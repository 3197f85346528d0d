package volumes

import (
	"fmt"
	"slices"
	"time"

	"skep/appliance/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// spare is how long a copy that is no standby is kept.
const spare = 24 * time.Hour

// reconcile corrects a record by what the disks have.
func (r *round) reconcile(v *object.Volume) {
	if _, ok := r.snap.Nodes.Get(v.Rival); !ok {
		v.Rival = ""
	}
	if !rules.Chosen(r.snap, v) {
		r.findHome(v)
	}
	r.checkCopies(v)
	r.listCopies(v)
	if v.Home != "" && v.Origin == "" && v.Rival == "" && r.disks.known(place{v.ID, v.Home}) {
		r.checkHome(v)
	}
}

// findHome lets the highest epoch on a disk win over the record, which a restored swarm has from
// its backup. If the disks leave a doubt, a user has to choose.
func (r *round) findHome(v *object.Volume) {
	for _, d := range r.dirs[v.ID] {
		if d.Role == volumerpc.Home && d.Epoch > v.Epoch {
			v.Home, v.Epoch, v.Origin = d.node, d.Epoch, ""
			v.Move, v.Rival, v.Error = nil, "", ""
		}
	}
	for _, d := range r.dirs[v.ID] {
		switch {
		case d.Role != volumerpc.Home && d.Role != volumerpc.Closed, d.Epoch < v.Epoch:
		case v.Home == "":
			v.Home, v.Epoch, v.Move = d.node, d.Epoch, nil
		case d.node != v.Home && (v.Rival == "" || d.Epoch > v.Epoch):
			v.Rival, v.Epoch, v.Move = d.node, d.Epoch, nil
		case d.Epoch > v.Epoch:
			v.Epoch, v.Origin, v.Move = d.Epoch, "", nil
		}
	}
}

// checkHome sets the error of a record from the disk of its home.
func (r *round) checkHome(v *object.Volume) {
	d, home := r.dirOn(v, v.Home), r.name(v.Home)
	later := slices.IndexFunc(v.Copies, func(c object.VolumeCopy) bool { return c.Epoch > v.Epoch && c.Taken != 0 && !c.Ahead })
	switch {
	case d == nil:
		v.Error = "its directory is missing on " + home
	case d.Role == volumerpc.Copy:
		v.Error = home + " has only a copy of it, so its home has changed since the swarm's backup"
	case d.Epoch != v.Epoch:
		v.Error = fmt.Sprintf("%s has it at epoch %d, and the swarm at epoch %d", home, d.Epoch, v.Epoch)
	case d.Role == volumerpc.Closed && !rules.Halted(v):
		v.Error = "it was closed on " + home + " for a move that the swarm has no record of"
	case later >= 0:
		v.Error = fmt.Sprintf("%s has a copy of a later epoch than %s, so its home has changed since the swarm's backup", r.name(v.Copies[later].Node), home)
	default:
		v.Error = ""
		if d.Size >= 0 {
			v.Size, v.Files = d.Size, d.Files
		}
	}
}

// checkCopies corrects the entries of copies, and removes those that are of no more use.
func (r *round) checkCopies(v *object.Volume) {
	var kept []object.VolumeCopy
	for _, c := range v.Copies {
		_, exists := r.snap.Nodes.Get(c.Node)
		if exists && (!r.disks.known(place{v.ID, c.Node}) || r.checkCopy(v, &c)) {
			kept = append(kept, c)
		}
	}
	v.Copies = kept
}

// checkCopy corrects an entry by the disk of its node, and reports whether it stays.
func (r *round) checkCopy(v *object.Volume, c *object.VolumeCopy) bool {
	d := r.dirOn(v, c.Node)
	switch {
	case d != nil && d.Role == volumerpc.Copy:
		// A round may have ended without being recorded, just before its source was lost.
		unrecorded := d.Taken > c.Taken && d.Epoch != v.Epoch
		c.Ahead = c.Ahead || unrecorded && rules.Chosen(r.snap, v)
		c.Epoch, c.Taken = d.Epoch, d.Taken
		return true
	case d != nil && formerHome(c, d):
		return true
	case c.Taken != 0:
		c.Epoch, c.Taken, c.Tried = 0, 0, 0
	}
	return c.Until == 0 && !c.Ahead && c.Node != v.Home
}

// formerHome reports whether a directory is the home that a move has left with all of its data.
func formerHome(c *object.VolumeCopy, d *dir) bool {
	return c != nil && d.Role == volumerpc.Closed && d.Epoch == c.Epoch && c.Taken != 0
}

// listCopies adds entries for whole copies that the record lacks, so that they can be promoted.
func (r *round) listCopies(v *object.Volume) {
	for _, d := range r.dirs[v.ID] {
		if d.Role != volumerpc.Copy || d.Taken == 0 || rules.CopyOn(v, d.node) != nil || d.node == v.Home && v.Origin != "" && v.Error == "" {
			continue
		}
		v.Copies = append(v.Copies, object.VolumeCopy{
			Node: d.node, Epoch: d.Epoch, Taken: d.Taken, Until: r.now.Add(spare).UnixNano(),
			Ahead: rules.Chosen(r.snap, v) && d.Epoch != v.Epoch && d.node != v.Home,
		})
	}
}
