package volumes

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/store/descent"
)

// After a failure, a user or the leader has to choose which data a volume continues with. The candidates are all
// directories that any node still has: the home that tasks write to, standby copies, and data that was set
// aside as a local volume under another name. This file lists those directories of one node.

// The roles that only a [DataDir] can have, in addition to those of a [Held].
const (
	// Aside is a local volume with data that was set aside.
	Aside Role = "aside"
	// Local is any other local volume that has a name, and its files on this node.
	Local Role = "local"
)

// DataDir is any directory on this node with data of a volume, whether or not the swarm still uses it. For
// a directory that is no longer used, Ref and Lineage have their last values, and Work may be empty.
type DataDir struct {
	Held
	// Key identifies the directory on this node, also after it is renamed.
	Key string
	// Volume is the name under which a container can mount it, if it has one.
	Volume string
	// BeforeLoss is set for a volume that was set aside because the swarm's volume had lost most of its data.
	BeforeLoss bool
}

// DataDirs returns all directories with volume data, sorted by path.
func (s *Store) DataDirs() (all []DataDir) {
	for _, h := range s.Held() {
		d := DataDir{Held: h}
		if !h.Role.hidden() {
			// A home, open or closed, is visible under the volume's name.
			d.Volume = h.Name
		}
		all = append(all, d)
	}
	all = append(all, s.localDataDirs()...)
	for i := range all {
		d := &all[i]
		switch key := keyOf(d.Data); {
		case key == "":
			d.Key = "" // the directory does not exist, so it is dropped below
		case d.Key == "": // a restored earlier state already has its key
			d.Key = key
		}
	}
	slices.SortFunc(all, func(a, b DataDir) int { return cmp.Compare(a.Data, b.Data) })
	return slices.DeleteFunc(all, func(d DataDir) bool { return d.Key == "" })
}

// localDataDirs returns the local volumes that could be promoted: those that were set aside, and ordinary
// named ones. It sets Key only for a restored earlier state.
func (s *Store) localDataDirs() (all []DataDir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, v := range s.vols {
		meta := v.metadata
		_, anonymous := meta.Labels[Anonymous]
		h := Held{Ref: Ref{Name: name}, Role: Local, Data: s.Path(name)}
		switch {
		case meta.DivergedFrom != "":
			// It was set aside, and is reported under the identity that it had in the swarm.
			former := meta.lastClaim()
			h.Ref = Ref{ID: former.ID, Name: meta.DivergedFrom, Epoch: former.Epoch}
			h.Role = Aside
			h.Taken = former.Taken
			h.Lineage = former.Lineage
		case meta.Swarm != nil:
			continue // the swarm uses it, so DataDirs gets it from Store.Held
		case anonymous:
			continue // it has no name that could match a volume of the swarm
		case len(meta.Options) > 0:
			continue // its files are mounted from elsewhere
		}
		d := DataDir{Held: h, Volume: name, BeforeLoss: meta.BeforeLoss}
		if meta.Restored {
			d.Key = s.keyOfAside(meta)
		}
		all = append(all, d)
	}
	return all
}

// Asides returns the volumes that were set aside.
func (s *Store) Asides() (all []Held) {
	if len(s.Diverged()) == 0 {
		return nil // the usual case, which need not wait for the lock
	}
	for _, d := range s.localDataDirs() {
		if d.Role == Aside {
			all = append(all, d.Held)
		}
	}
	return all
}

// BeforeLoss returns the states that were set aside because a volume lost most of its data, the oldest first.
func (s *Store) BeforeLoss() []DataDir {
	if len(s.Diverged()) == 0 {
		return nil // the usual case, which need not wait for the lock
	}
	all := slices.DeleteFunc(s.localDataDirs(), func(d DataDir) bool { return !d.BeforeLoss })
	slices.SortFunc(all, func(a, b DataDir) int { return cmp.Compare(a.Taken, b.Taken) })
	return all
}

// keyOf returns a key that identifies a directory across renames, or "" if the directory cannot be found.
// File systems reuse inode numbers, so the key also includes the time of creation.
func keyOf(dir string) string {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &st) != nil {
		return ""
	}
	return fmt.Sprintf("%x-%x.%x", st.Ino, st.Btime.Sec, st.Btime.Nsec)
}

// AsideNames returns the names of the volumes of which files were set aside.
func (s *Store) AsideNames() (names []string) {
	for name, from := range s.Diverged() {
		if hasData(filepath.Join(s.dir, name)) {
			names = append(names, from)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AsideLineages returns the lineages of the files that were set aside, by the ID and by the name that their
// volume had.
func (s *Store) AsideLineages() (byID, byName map[string][]descent.Lineage) {
	for _, d := range s.localDataDirs() {
		isTracedAside := d.Role == Aside && d.Lineage != ""
		if !isTracedAside || d.Empty() {
			continue
		}
		if byID == nil {
			byID = map[string][]descent.Lineage{}
			byName = map[string][]descent.Lineage{}
		}
		byID[d.ID] = append(byID[d.ID], d.Lineage)
		byName[d.Name] = append(byName[d.Name], d.Lineage)
	}
	return byID, byName
}

// hiddenUsage describes the directories that use disk space but that no container can mount, such as
// copies and mirrors. They are reported as in use, because pruning does not remove them.
func (s *Store) hiddenUsage(ctx context.Context) (list []volume.Volume, err error) {
	hidden := slices.DeleteFunc(s.DataDirs(), func(d DataDir) bool { return d.Volume != "" })
	for _, h := range s.Held() {
		if mirror := s.Mirror(h.ID); !h.Role.hidden() && keyOf(mirror) != "" {
			hidden = append(hidden, DataDir{Held: Held{Ref: h.Ref, Role: mirrorDir, Data: mirror}})
		}
	}
	for _, d := range hidden {
		size, err := sumFiles(ctx, d.Data, withoutHoles)
		if err != nil {
			return nil, fmt.Errorf("measure the %s of volume %s: %w", d.Role, d.Name, err)
		}
		list = append(list, volume.Volume{
			Name:       fmt.Sprintf("%s (%s)", d.Name, d.Role),
			Driver:     SwarmDriver,
			Scope:      "global",
			Mountpoint: d.Data,
			CreatedAt:  time.Now().UTC().Format(time.RFC3339),
			UsageData:  &volume.UsageData{RefCount: 1, Size: size},
		})
	}
	return list, nil
}
