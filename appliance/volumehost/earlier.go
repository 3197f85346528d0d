package volumehost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
	rules "skep/store/volumes"
)

// A standby copy repeats every change of the volume, including accidental deletions, so it keeps earlier states to
// which a user can return. Each sync adds one. A state is identified by its instant, the time of its
// snapshot in Unix nanoseconds (Taken). treesync stores the states as differences from the copy, retention.go chooses
// which are kept, and loss.go pins the state before a loss, so that nothing here deletes it.
//
// This file lists the states, deletes them when they age or the disk fills up, and turns one into a local volume.

// earlier is an earlier state. It is stored as differences from of, which is a copy, a volume that was set aside,
// or the tree of a past (past.go).
type earlier struct {
	treesync.Earlier
	note

	of volumes.Held
}

func (e earlier) key() string { return volumes.EarlierKey(e.of.ID, e.Taken) }

func (e earlier) moment() moment { return moment{taken: e.Taken, totals: e.Contents.Totals} }

func decodeStates(of volumes.Held, chain []treesync.Earlier) (states []earlier) {
	for _, e := range chain {
		state := earlier{Earlier: e, of: of}
		if json.Unmarshal(e.Note, &state.note) == nil {
			states = append(states, state)
		}
	}
	return states
}

// statesOf returns the earlier states of a directory, the oldest first.
func statesOf(dir volumes.Held) []earlier {
	return decodeStates(dir, treesync.ReplicaDir(dir.Data).Earlier())
}

// history keeps the earlier states of the node's copies, and builds volumes from them.
type history struct {
	volumes *volumes.Store
	lanes   *lanes
	disk    *disk
	log     *slog.Logger

	bases  baseBuilds
	builds stateBuilds
	// completions has the pasts that are still getting files, by their directories.
	completions baseBuilds
	// moving has when each copy last got a sync of a move, by the volume's ID.
	moving sync.Map
	// prepared has when each data directory was prepared for a promotion that has not arrived yet, by its key.
	prepared sync.Map
	// joinTried has when the join of each past began, by its directory.
	joinTried sync.Map
	// listed has the states that users have seen when they asked for all data.
	listed listing
}

// histories returns the directories that have earlier states, or have had some.
func (h *history) histories() (dirs []volumes.Held) {
	for _, dir := range append(h.volumes.Held(), h.volumes.Asides()...) {
		if treesync.ReplicaDir(dir.Data).KeepsEarlier() {
			dirs = append(dirs, dir)
		}
	}
	for _, p := range h.volumes.Pasts() {
		dirs = append(dirs, treeOf(p))
	}
	return dirs
}

func (h *history) allStates() (all []earlier) {
	for _, dir := range h.histories() {
		all = append(all, statesOf(dir)...)
	}
	return all
}

// appendEarlierStates appends the earlier states to a list of the node's data, unless they are in it already.
func (h *history) appendEarlierStates(listed []rules.DataDir) []rules.DataDir {
	for _, e := range h.allStates() {
		if slices.ContainsFunc(listed, func(d rules.DataDir) bool { return d.Key == e.key() }) {
			continue
		}
		listed = append(listed, rules.DataDir{
			Key: e.key(), Role: rules.Earlier, ID: e.of.ID, Name: e.of.Name, Epoch: e.Epoch, Lineage: e.Lineage, Whole: true, Taken: e.Taken,
			Empty: e.Contents.Files == 0, Size: e.Contents.Size, Files: e.Contents.Files, Written: e.Contents.Written,
			BeforeLoss: e.Taken == knownLoss(e.of).Pinned,
		})
	}
	return listed
}

// A user who has listed the states needs time to choose one, so thin deletes none of them for timeToChoose after a
// listing. The dashboard lists them again and again, so thin still deletes those beyond mostWhileChoosing.
const (
	timeToChoose      = 10 * time.Minute
	mostWhileChoosing = 100
)

// listing has when a user was last shown each instant. A response can miss states that are being merged or joined, so
// it does not replace the earlier ones.
type listing struct {
	mu    sync.Mutex
	shown map[int64]time.Time
}

func (l *listing) add(dirs []rules.DataDir) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shown == nil {
		l.shown = map[int64]time.Time{}
	}
	maps.DeleteFunc(l.shown, func(_ int64, at time.Time) bool { return time.Since(at) >= timeToChoose })
	for _, d := range dirs {
		l.shown[d.Taken] = time.Now()
	}
}

// has reports whether a user may still be choosing an instant.
func (l *listing) has(taken int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.shown[taken]) < timeToChoose
}

// thin deletes the earlier states of a copy that the rules of retention.go no longer keep.
func (h *history) thin(ctx context.Context, held volumes.Held) error {
	wanted := h.keptByOtherVolumes(held)
	if b := h.bases.of(held.ID); b != nil {
		wanted[b.since] = true
	}
	return dropStates(ctx, held, func(states []earlier) []int64 {
		for _, b := range h.builds.all() { // of any volume, since the rest of its group may be built next
			wanted[b.state.Taken] = true
		}
		instants := slices.DeleteFunc(surplus(moments(states), held.Taken), func(taken int64) bool { return wanted[taken] })
		// The states of later syncs go as usual. With a sync every second, they would soon crowd out the listed ones.
		unlisted := slices.DeleteFunc(slices.Clone(instants), h.listed.has)
		shown := slices.DeleteFunc(instants, func(taken int64) bool { return slices.Contains(unlisted, taken) })
		tooMany := max(len(states)-len(unlisted)-mostWhileChoosing, 0)
		return append(unlisted, shown[:min(len(shown), tooMany)]...)
	})
}

// keptByOtherVolumes returns the instants at which other volumes keep a state. Volumes that were frozen together have
// the same instants, and a database that spreads over them can only go back to one that all still have.
func (h *history) keptByOtherVolumes(held volumes.Held) map[int64]bool {
	wanted := map[int64]bool{}
	for _, d := range h.volumes.BeforeLoss() {
		wanted[d.Taken] = wanted[d.Taken] || d.ID != held.ID
	}
	own := map[int64]bool{held.Taken: true}
	for _, e := range statesOf(held) {
		own[e.Taken] = true
	}
	for _, other := range h.volumes.Held() {
		if inGroup := other.Role == volumes.Copy && other.ID != held.ID && own[other.Taken]; !inGroup {
			continue
		}
		wanted[other.Taken] = true // that copy stays at this instant for as long as its syncs fail
		states := statesOf(other)
		spare := surplus(moments(states), other.Taken)
		pinned := knownLoss(other).Pinned
		for _, e := range states {
			wanted[e.Taken] = wanted[e.Taken] || e.Taken == pinned || !slices.Contains(spare, e.Taken)
		}
	}
	return wanted
}

func moments(states []earlier) (all []moment) {
	for _, e := range states {
		all = append(all, e.moment())
	}
	return all
}

// dropStates deletes the states whose instants choose returns, except the one before a loss.
func dropStates(ctx context.Context, dir volumes.Held, choose func([]earlier) []int64) error {
	var unread error
	err := treesync.ReplicaDir(dir.Data).Thin(ctx, func(chain []treesync.Earlier) (notes [][]byte) {
		var last loss
		if last, unread = readLoss(dir); unread != nil {
			return nil
		}
		states := decodeStates(dir, chain)
		chosen := choose(states)
		for _, e := range states {
			if slices.Contains(chosen, e.Taken) && e.Taken != last.Pinned {
				notes = append(notes, e.Note)
			}
		}
		return notes
	})
	return errors.Join(unread, err)
}

// spareStates returns the bases, pasts and earlier states that may be deleted to free space, in that order and the
// oldest state first.
func (h *history) spareStates() (all []room.Spare) {
	all = append(h.spareBases(), h.sparePasts()...)
	var states []earlier
	isLast := map[string]bool{} // by the state's directory
	for _, dir := range h.histories() {
		own := statesOf(dir)
		if dir.Role == volumes.Copy && len(own) > 0 {
			isLast[own[len(own)-1].Dir()] = true
		}
		pinned := knownLoss(dir).Pinned
		states = append(states, slices.DeleteFunc(own, func(e earlier) bool { return e.Taken == pinned })...)
	}
	slices.SortStableFunc(states, func(a, b earlier) int { return cmp.Compare(a.Taken, b.Taken) })
	for _, e := range states {
		kind := room.EarlierState
		if isLast[e.Dir()] {
			kind = room.LastState
		}
		all = append(all, spare(kind, e.of.Name, e.Dir(), func(ctx context.Context) error {
			if h.builds.use(e.of) {
				return room.ErrKept
			}
			defer h.volumes.Deletions.Begin()()
			return dropStates(ctx, e.of, func([]earlier) []int64 { return []int64{e.Taken} })
		}))
	}
	return all
}

// freeForSync frees some room for a sync, and reports whether it could. What can be made again goes first.
func (h *history) freeForSync(ctx context.Context, free int64) bool {
	return h.disk.roomUpTo(ctx, room.Base).GiveWay(free) || h.builds.giveWay(ctx) || h.disk.roomUpTo(ctx, room.LastState).GiveWay(free)
}

// asAside returns the identity of the state as a volume that was set aside.
func (e earlier) asAside() volumes.Held {
	return volumes.Held{Ref: volumes.Ref{ID: e.of.ID, Name: e.of.Name, Epoch: e.Epoch}, Taken: e.Taken, Lineage: e.Lineage}
}

// build makes a local volume with the identity as from an earlier state.
func (h *history) build(ctx context.Context, e earlier, as volumes.Held, o treesync.RestoreOptions) error {
	err := h.volumes.AddEarlier(as, o.Take, func(data string) error { return treesync.ReplicaDir(e.of.Data).Restore(ctx, e.Note, data, o) })
	if err != nil {
		return fmt.Errorf("restore an earlier state of volume %s: %w", e.of.Name, err)
	}
	return nil
}

// setStateAside turns an earlier state into a local volume, unless it is one already. Tasks may be waiting, so if the
// disk is full, other earlier states give way.
func (h *history) setStateAside(ctx context.Context, e earlier, beforeLoss bool) error {
	if _, done := h.asideWith(e.key()); done {
		return nil
	}
	guard := h.disk.roomUpTo(ctx, room.LastState, e.Dir(), e.of.Data)
	o := treesync.RestoreOptions{Room: *guard, Take: beforeLoss}
	for {
		err := h.builds.run(ctx, e, false, func(ctx context.Context) error { return h.build(ctx, e, e.asAside(), o) })
		if !errors.Is(err, treesync.ErrNoRoom) {
			return err
		}
		// The other states of this directory were kept during the build, and can only go now.
		least := e.Contents.Size
		if o.Take {
			saved, _ := treesync.Measure(ctx, e.Dir()) // these files may be linked instead of copied
			least -= saved.Size
		}
		if free, reserve, _ := guard.Free(); !guard.GiveWay(max(reserve+least, free+1)) {
			return err
		}
	}
}

// asideWith returns the directory on this node that has the given key, if there is one.
func (h *history) asideWith(key string) (volumes.DataDir, bool) {
	for _, d := range h.volumes.DataDirs() {
		if d.Key == key {
			return d, true
		}
	}
	return volumes.DataDir{}, false
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
