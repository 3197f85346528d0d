package volumes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// Promotion is the choice of the data with which a volume goes on.
type Promotion struct {
	// Volume is the record before the promotion.
	Volume *object.Volume
	DataDir
	// ForInstant is set if a newer copy on another standby was passed over, because its sync is unfinished.
	ForInstant bool
}

// Choice is what a user has said about a promotion. All fields may be empty.
type Choice struct {
	// Node is the ID of the node with the data.
	Node string
	// Data has the handles of data directories, by the name of the volume that is to get each.
	Data map[string]string
	// Replace allows the choice to replace a home that works.
	Replace bool
	// Empty gives up the data of the volume, if that is lost. Only [Recover] reads it.
	Empty bool
	// Fenced is set by the leader for a failover: the home's lease is over, whatever the state of its node.
	Fenced bool
}

// namesSource reports whether the user has named a node or particular data.
func (c Choice) namesSource() bool { return c.Node != "" || len(c.Data) > 0 }

// Promotions chooses among the data directories of the nodes that are up: one for v, and one on the same node
// for each volume that tasks mount with v and that lacks its data, too. Copies are of one instant if
// possible.
func Promotions(s *store.Snapshot, v *object.Volume, dirs []DataDir, want Choice) ([]Promotion, error) {
	if err := promotable(s, v, dirs, want); err != nil {
		return nil, err
	}
	var group, working []*object.Volume
	usage := NewUsage(s)
	for _, m := range usage.Group(v) {
		copiedUnlike := usage.Uncopied(m) != usage.Uncopied(v)
		recoversAlone := copiedUnlike && !want.namesSource()
		switch {
		case recoversAlone && Lost(s, m):
			// An old copy that a move has left must not decide the node for fresh ones. [Recover] chooses for m by itself.
		case m == v, m.Home == v.Home && (want.Fenced || needsData(s, m, dirs)):
			group = append(group, m)
		case m.Home == v.Home:
			working = append(working, m)
		}
	}
	best := bestNode(s, group, dirs, want)
	if best == nil {
		return nil, noDataError{noData(s, v, want)}
	}
	if best[0].Stays(s) && !needsData(s, v, dirs) {
		return nil, refuse("volume %s already uses that data, so there is nothing to promote", v.Name)
	}
	// The home is known to be behind, and the newer copy is out of reach. To go on with the home loses those
	// writes, so it is never proposed: the user has to name it.
	proposesOldHome := best[0].isHomeOf(v) && !want.namesSource()
	if node := absentWitness(s, v); node != "" && proposesOldHome {
		return nil, refuse("the data of volume %s on %s is not its newest, and %s has a copy but is not up: bring that node back, or specify '--node %[2]s' to continue without that copy",
			v.Name, NodeName(s, v.Home), NodeName(s, node))
	}
	best = atOneInstant(s, best, dirs, want)
	if want.Replace {
		best = append(best, takenWith(best[0], working, dirs)...)
	}
	return best, nil
}

// absentWitness returns a node that is not up, and whose copy may have the writes that v's home lacks.
func absentWitness(s *store.Snapshot, v *object.Volume) string {
	if v.Doubt != object.DoubtBehind {
		return ""
	}
	for _, c := range v.Copies {
		_, member := s.Nodes.Get(c.Node)
		mayReturn := member && !Up(s, c.Node)
		if Usable(c) && mayReturn {
			return c.Node
		}
	}
	return ""
}

// Usable reports whether a copy is whole, and has no writes that a user has chosen to go on without.
func Usable(c object.VolumeCopy) bool { return c.Taken != 0 && !c.Ahead }

// promotable refuses a promotion that is not needed, or that would leave two writers.
func promotable(s *store.Snapshot, v *object.Volume, dirs []DataDir, want Choice) error {
	home := NodeName(s, v.Home)
	switch {
	case v.Removing:
		return refuse("volume %s is being removed", v.Name)
	case want.Fenced:
		return nil
	case Away(s, v.Home) && OnFailedDisk(s, v.Home, v.Name) == "":
		// Its containers outlive its process, and nothing could stop them.
		return refuse("volume %s is on %s, which is not connected, but not down: its tasks may still run and write. Start or unlock Skep on %[2]s, or switch that machine off", v.Name, home)
	case needsData(s, v, dirs):
		return nil
	case !want.Replace:
		// The home works, so a promotion would give up its latest writes for nothing.
		return refuse("volume %s is on %s, which is up: 'skep volume move %[1]s NODE' moves it and loses nothing. To replace its data, find an ID with 'skep volume ls --all' and use --data", v.Name, home)
	}
	return idle(s, v)
}

// needsData reports whether a volume waits for a user's choice.
func needsData(s *store.Snapshot, v *object.Volume, dirs []DataDir) bool {
	heldBack := slices.ContainsFunc(dirs, func(d DataDir) bool { return d.Serves(v) && d.Shrinks })
	hasNone := Unused(v) || Lost(s, v)
	disputed := v.Rival != "" || v.Doubt != "" || heldBack
	return hasNone || disputed
}

// Unused reports whether a volume is new, and no node has confirmed a directory for it.
func Unused(v *object.Volume) bool {
	return v.Move == nil && (v.Home == "" || v.Origin == object.OriginNew)
}

// Lost reports whether a volume has a home that cannot provide its data.
func Lost(s *store.Snapshot, v *object.Volume) bool {
	return v.Home != "" && (!Up(s, v.Home) || v.Error != "")
}

// Away reports whether a node is neither up nor down. Its tasks may be running.
func Away(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return ok && n.Status.State != swarm.NodeStateReady && n.Status.State != swarm.NodeStateDown
}

// eligible reports whether d, one of all data directories, may become the data of v.
func eligible(s *store.Snapshot, v *object.Volume, d *DataDir, all []DataDir, want Choice) bool {
	_, hasRecord := s.Volumes.Get(d.ID)
	handle, named := want.Data[v.Name]
	inUseByAnother := d.ID != v.ID && hasRecord && d.Role != Aside
	isByProduct := !slices.Contains([]Role{Home, Closed, Copy, Aside, Local}, d.Role)
	isLocalVolume := d.Role == Aside || d.Role == Local
	worksBesideEarlier := besideEarlier(v) && !Lost(s, v)
	isAvailable := d.Whole && !inUseByAnother
	isOnHome := d.Serves(v) && d.Node == v.Home
	hasDataOfName := d.Name == v.Name && !d.Empty
	switch {
	case !isAvailable || OnFailedDisk(s, d.Node, v.Name) != "":
		return false
	case named:
		// A user may name any other data, but a local volume only if it has this volume's name.
		mayBeNamed := d.Role != Local || d.Name == v.Name
		return strings.EqualFold(handle, d.Handle()) && mayBeNamed
	case isOnHome && homeHasFailed(s, v):
		return want.Node == v.Home // the leader has tried it, and goes on trying
	case d.Serves(v):
		// The volume's own data is the usual choice. But if the doubt is about an earlier volume's data, that
		// is proposed instead, unless the user names the home.
		return !worksBesideEarlier || want.Node == v.Home
	case !hasDataOfName || isByProduct:
		return false // it is taken only by its handle
	case worksBesideEarlier && !isLocalVolume:
		return true // it is that earlier data
	case worksBesideEarlier && continuesEarlier(v, d, all):
		return true // otherwise an old standby of the earlier volume would win against its home, which was set aside
	}
	// The rest was set aside, or is of an earlier volume. A user has left such data behind before,
	// so it is proposed only on the node that was asked for, or if the volume has nothing better.
	own := slices.DeleteFunc(slices.Clone(all), func(o DataDir) bool {
		isUsable := o.Serves(v) && o.Whole
		onFailedHome := o.Node == v.Home && homeHasFailed(s, v)
		return !isUsable || onFailedHome
	})
	allEmptied := v.Doubt == object.DoubtEmptied && !slices.ContainsFunc(own, func(o DataDir) bool { return !o.Empty })
	neverOpened := v.Home == "" || v.Origin != ""
	hasNone := neverOpened || len(own) == 0 || allEmptied
	// The record may be from the past, and the data may have gone on under another.
	wentOn := slices.ContainsFunc(own, d.continues)
	// A copy from before the first write is no better than what a volume of this name has had in a later swarm.
	outdoesEmptyCopies := d.ID != v.ID && !slices.ContainsFunc(own, func(o DataDir) bool {
		isEmptyCopy := o.Role == Copy && o.Empty
		return !isEmptyCopy || o.Taken >= d.Written
	})
	hasNothingBetter := hasNone || wentOn || outdoesEmptyCopies
	return want.Node != "" || hasNothingBetter
}

// continuesEarlier reports whether d has writes that are missing from an earlier volume's data that is still in place.
func continuesEarlier(v *object.Volume, d *DataDir, all []DataDir) bool {
	return slices.ContainsFunc(all, func(o DataDir) bool {
		return o.Name == v.Name && o.ID != v.ID && o.isHomeOrCopy() && d.continues(o)
	})
}

// homeHasFailed reports whether v's home has a failed disk. The node reports that, or else it shows when the node fails
// to begin an epoch.
func homeHasFailed(s *store.Snapshot, v *object.Volume) bool {
	cannotBegin := v.Error != "" && v.Doubt == "" && v.Origin != ""
	return Up(s, v.Home) && (cannotBegin || OnFailedDisk(s, v.Home, v.Name) != "")
}

// besideEarlier reports whether v works, and has begun without earlier data that has turned up since.
func besideEarlier(v *object.Volume) bool { return v.Doubt == object.DoubtEarlier && v.Error == "" }

func noData(s *store.Snapshot, v *object.Volume, want Choice) error {
	if handle, named := want.Data[v.Name]; named {
		return refuse("no node that is up has complete data with the ID %s that volume %s can use; run 'skep volume ls --all'", handle, v.Name)
	}
	if v.Home == "" {
		return refuse("no node that is up has data of volume %s; run 'skep volume ls --all'", v.Name)
	}
	where := "no node that is up has a"
	if want.Node != "" {
		where = NodeName(s, want.Node) + " is down or has no"
	}
	next := "bring " + NodeName(s, v.Home) + " back"
	if Up(s, v.Home) {
		next = "mount the disk that has it on " + NodeName(s, v.Home)
	}
	if homeHasFailed(s, v) {
		where = strings.Replace(where, "no node", "no other node", 1)
		next = "repair the disk of " + NodeName(s, v.Home)
	}
	if v.Target != "" {
		next += ", or list its backups with 'skep volume backups " + v.Name + "'"
	}
	return refuse("%s complete copy of volume %s: %s. Run 'skep volume ls --all' to list all data", where, v.Name, next)
}

// Stays reports whether a promotion chooses a home that works, so that its tasks need not stop.
func (p *Promotion) Stays(s *store.Snapshot) bool {
	v := p.Volume
	works := !Lost(s, v) && v.Rival == "" && v.Origin == ""
	return p.isHomeOf(v) && works
}

// origin returns how the node is to find the data directory.
func (p *Promotion) origin() (origin object.VolumeOrigin, source string) {
	switch {
	case p.Serves(p.Volume) && p.Role == Copy:
		return object.OriginCopy, ""
	case p.Serves(p.Volume):
		return object.OriginHome, ""
	case p.Role == Local:
		return object.OriginLocal, ""
	case p.Role == Unpacked && p.ID == p.Volume.ID:
		return object.OriginBackup, ""
	}
	return object.OriginKept, cmp.Or(p.Key, "unknown")
}

// Promoted returns the record after a promotion. The former home's data is set aside once the new
// one works, and so are the copies that may have more than the chosen data directory.
func Promoted(s *store.Snapshot, p Promotion, dirs []DataDir) *object.Volume {
	v := object.Copy(p.Volume)
	if p.Stays(s) {
		if besideEarlier(v) {
			v.Doubt = ""
			Choose(s, v)
		}
		// The user says that the home has lost its files on purpose. A copy that still has them is set
		// aside, and a new one is made.
		for _, o := range dirs {
			keepsLostFiles := o.Serves(v) && o.Shrinks
			if c := CopyOn(v, o.Node); c != nil && keepsLostFiles {
				c.Ahead = true
			}
		}
		return v
	}
	passEpochs(v, dirs)
	origin, source := p.origin()
	// The new epoch is above all that exist, so that no former home can pass for the present one.
	Rehome(v, p.Node, origin)
	v.Source = source
	if p.Files >= 0 {
		// The record learns of the files now, in case the home loses them before it is measured.
		v.Size = p.Size
		v.Files = p.Files
	}
	if origin == object.OriginCopy {
		Overtaken(v, p.Taken)
	} else {
		Overtaken(v, 0) // its time is not known, so any copy may have more
	}
	Choose(s, v)
	return v
}

// passEpochs raises the epoch of v, a copy of a record, to that of its data directories. The record may be older than
// the disks.
func passEpochs(v *object.Volume, dirs []DataDir) {
	for _, d := range dirs {
		if d.Serves(v) {
			v.Epoch = max(v.Epoch, d.Epoch)
		}
	}
}

// StartedEmpty returns the record of an unused volume whose user wants none of the earlier data.
func StartedEmpty(s *store.Snapshot, v *object.Volume) *object.Volume {
	v = object.Copy(v)
	Trust(v)
	Overtaken(v, 0)
	Choose(s, v)
	return v
}

// Overtaken changes v, a copy of a record whose data went back to the instant taken. It marks the newer
// copies as ahead, so that they are set aside and not overwritten.
func Overtaken(v *object.Volume, taken int64) {
	for i := range v.Copies {
		v.Copies[i].Ahead = v.Copies[i].Ahead || v.Copies[i].Taken > taken
	}
}

// Trust changes v, a copy of a record, so that nothing holds its tasks back.
func Trust(v *object.Volume) {
	v.Error = ""
	v.Doubt = ""
	v.EarlierOn = ""
}

// Choose changes v, a copy of a record, to note that a user has chosen its data. The note has the swarm's
// epoch, plus 1 so that 0 means none. A choice in a restored record was made without the present disks in
// view, and so no longer counts.
func Choose(s *store.Snapshot, v *object.Volume) { v.Chosen = swarmEpoch(s) + 1 }

// Chosen reports whether a user has chosen the data of v's epoch, since the swarm was last recovered.
func Chosen(s *store.Snapshot, v *object.Volume) bool { return v.Chosen == swarmEpoch(s)+1 }

func swarmEpoch(s *store.Snapshot) uint64 {
	if c := s.Cluster(); c != nil {
		return c.Epoch
	}
	return 0
}
