package volumes

import (
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Origin is where a new home finds its data.
type Origin string

// The origins: an empty directory, the local volume of the name, the former home, the copy or
// closed home, the unpacked backup, and a volume that was set aside.
const (
	FromNothing Origin = "new"
	FromLocal   Origin = "local"
	FromHome    Origin = "home"
	FromCopy    Origin = "copy"
	FromBackup  Origin = "backup"
	FromKept    Origin = "kept"
)

// Source is the data with which an epoch begins.
type Source struct {
	Origin Origin
	// Key is that of the [DataDir] for [FromKept].
	Key string
	// Continues is set if the epoch goes on where the last one ended. Otherwise a user has chosen the data.
	Continues bool
	// LeftEmpty is set if the data is a copy of a home that its tasks have left without any.
	LeftEmpty bool
}

// Activate makes this node the home at an epoch. Other data that has the name is set aside, except
// that [FromNothing] fails then.
func (s *Store) Activate(ref Ref, from Source) error {
	if err := ref.check(); err != nil {
		return err
	}
	return s.change(func() error {
		h, ok := s.Slot(ref.ID, Home)
		isActive := ok && h.Ref == ref && h.Role == Home
		conflicts := ok && (h.Epoch >= ref.Epoch || h.Name != ref.Name)
		restores := from.Origin == FromBackup || from.Origin == FromKept
		switch {
		case isActive:
			return nil // the leader repeats a request whose reply it has not got
		case conflicts:
			// An epoch begins once. The leader knows less than this disk.
			return contradicts(h, ref, Home)
		case restores && s.lapsed(ref.Name):
			return takesNoWrites(ref.Name)
		}
		n, err := s.source(ref, from, h)
		// Only a new volume may begin without its directory. Any other would look like an empty database.
		needsData := from.Origin != FromNothing
		if err == nil && needsData && s.vanished(n) {
			err = lacksData(ref.Name)
		}
		if err == nil {
			err = s.makeWay(n, ref.Name, h, !from.Continues)
		}
		if err != nil {
			return err
		}
		// A new epoch is unconfirmed until the leader has compared it with the copies.
		s.clearance.revoke(ref.ID)
		home := n.as(ref, Home, 0, s.branches.begin(ref.ID, n.lastClaim().Lineage, !from.Continues))
		home.Swarm.Sent = time.Now().UnixNano()
		home.Swarm.LeftEmpty = from.LeftEmpty || from.Origin == FromHome && h.LeftEmpty
		home.Practice = s.rehearses() && (from.Origin == FromBackup || n.Practice)
		return s.recast(n, home)
	})
}

// source returns the metadata of the directory that is to be the home. h is what the node has of
// the volume, if anything.
func (s *Store) source(ref Ref, from Source, h Held) (metadata, error) {
	switch from.Origin {
	case FromKept:
		return s.keptSource(ref.Name, from.Key)
	case FromNothing:
		return s.emptySource(ref, h)
	case FromLocal:
		return s.localSource(ref.Name)
	case FromHome:
		if h.Role == Home || h.Role == Closed {
			return s.metadataOf(h), nil
		}
	case FromCopy:
		isWholeCopy := h.Role == Copy && h.Taken != 0
		if h.Role == Closed || isWholeCopy {
			return s.metadataOf(h), nil
		}
		return metadata{}, refuse("this node has no complete copy of volume %s", ref.Name)
	case FromBackup:
		u, ok := s.Slot(ref.ID, Unpacked)
		isWhole := ok && u.Taken != 0
		if isWhole && u.Epoch <= ref.Epoch {
			return s.metadataOf(u), nil
		}
		return metadata{}, refuse("this node has no completely unpacked backup of volume %s", ref.Name)
	default:
		return metadata{}, errkind.Errorf(errdefs.ErrInvalidArgument, "the request specifies an unknown source %q for the data of volume %s", from.Origin, ref.Name)
	}
	return metadata{}, s.missing(ref.Name)
}

// emptySource is source for a new volume. It refuses if the node has any data under the name: a task would
// start on an empty directory, and its user would take the data for lost.
func (s *Store) emptySource(ref Ref, h Held) (metadata, error) {
	v := s.vols[ref.Name]
	wasHome := h.Role == Home || h.Role == Closed
	ofSwarm := v != nil && v.metadata.Swarm != nil
	switch {
	case wasHome && !vanished(h.Data):
		return s.metadataOf(h), nil // it is this very volume, from an earlier epoch
	case h.Role == Copy:
		return metadata{}, refuse("cannot create volume %s empty: this node has a copy of its data", ref.Name)
	case v != nil && len(v.metadata.Options) > 0:
		return s.localSource(ref.Name) // which refuses it, and says why
	case ofSwarm && hasData(s.placeOf(v.metadata)):
		return metadata{}, refuse("this node has data from a previous volume named %s; to use that data, run 'skep volume promote %[1]s'", ref.Name)
	case hasData(filepath.Join(s.dir, ref.Name)):
		return metadata{}, refuse("this node already has a different volume named %s that contains data; to use that data, run '%s'", ref.Name, s.adoptHint(ref.Name))
	case v != nil && s.vanished(v.metadata):
		// Only its metadata is left.
		if err := s.drop(v.metadata); err != nil {
			return metadata{}, err
		}
	case v != nil:
		return v.metadata, nil // an empty local volume becomes the new one
	}
	n := fresh()
	n.Name = ref.Name
	return n, nil
}

// keptSource is source for the volume with a key among those that were set aside.
func (s *Store) keptSource(name, key string) (metadata, error) {
	for _, v := range s.vols {
		if n := v.metadata; n.DivergedFrom != "" && s.keyOfAside(n) == key {
			return n, s.visits.checkUnused(n.Name)
		}
	}
	return metadata{}, refuse("this node no longer has the data that was chosen for volume %s; see 'skep volume ls --all'", name)
}

func (cat *catalog) localSource(name string) (metadata, error) {
	switch v := cat.vols[name]; {
	case v == nil:
		return metadata{}, refuse("this node has no local volume %s", name)
	case len(v.metadata.Options) > 0:
		return metadata{}, refuse("the local volume %s has mount options, so Skep cannot move its data; remove the volume, or choose another name", name)
	default:
		return v.metadata, nil
	}
}

// makeWay clears the place for the new home n. Two things may be in the way: another volume of the name,
// and the copy h. Each is set aside, and is deleted only if it has no files or is an unfinished copy.
// chosen is set if a user has chosen n.
func (s *Store) makeWay(n metadata, name string, h Held, chosen bool) error {
	setAside := s.setAside
	if chosen {
		setAside = s.setReplacedAside
	}
	if v := s.vols[name]; v != nil && s.placeOf(v.metadata) != s.placeOf(n) {
		// The files of a volume with options are elsewhere, so its empty directory says nothing.
		isEmpty := len(v.metadata.Options) == 0 && !hasData(s.placeOf(v.metadata))
		how := setAside
		if isEmpty {
			how = s.drop
		}
		if err := how(v.metadata); err != nil {
			return err
		}
	}
	switch {
	case h.Role != Copy || filepath.Dir(h.Data) == s.placeOf(n):
		return nil // there is no copy, or it is what becomes the home
	case h.Taken == 0:
		return s.drop(s.metadataOf(h)) // half of a copy is of no one instant
	}
	return setAside(s.metadataOf(h))
}

// missing is the error for a home that is not here.
func (s *Store) missing(name string) error {
	if s.vols[name] != nil {
		return refuse("volume %s on this node is not the swarm volume of that name; if it has the right data, run '%s'", name, s.adoptHint(name))
	}
	return refuse("the data of volume %s is not on this node, and Skep will not replace it with an empty volume; see 'skep volume ls'", name)
}

func (s *Store) adoptHint(name string) string {
	node := "NODE"
	if s.cfg.Node != nil {
		node = s.cfg.Node()
	}
	return "skep volume adopt " + name + " --node " + node
}
