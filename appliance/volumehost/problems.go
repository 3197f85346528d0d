package volumehost

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/go-units"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/exec/treesync"
	"skep/store/volumes"
)

// Problems returns what this node has found of the swarm volumes' data on its disks. It reads files.
func (h *Host) Problems(f problems.Facts) []problems.Problem {
	kept := h.Losses()
	return problems.Brief(
		shortageProblems(h.MirrorShortages(f.Now)), freezeProblems(h.MirrorHealth()), missedWriteProblems(h.MissedWrites(f.Now)),
		h.setAsideProblems(kept), lossProblems(f, kept),
	)
}

func shortageProblems(shortages []MirrorShortage) (all []problems.Problem) {
	for _, s := range shortages {
		if s.Inodes {
			all = append(all, problems.New(problems.BackupNeedsSpace, s.Volume).
				WithDetails(fmt.Sprintf("a backup needs a second inode for each of its %d files, but the disk has only %d available", s.Changing, s.Available),
					"enlarge the file system, delete files, or move the volume to a node with more inodes").
				WithHint(fmt.Sprintf("skep volume move %s NODE", api.ShellWord(s.Volume))))
			continue
		}
		human := func(bytes int64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
		all = append(all, problems.New(problems.BackupNeedsSpace, s.Volume).
			WithDetails(fmt.Sprintf("a backup copies the files that keep changing (%s) to a local mirror, and the disk has %s available for it", human(s.Changing), human(s.Available)),
				"free disk space, or back the database up with the option 'dump', which needs no mirror").
			WithHint(fmt.Sprintf("skep volume update %s -o dump=COMMAND -o restore=COMMAND  # such as pg_dump and psql", api.ShellWord(s.Volume))))
	}
	return all
}

// freezeProblems reports the volumes whose snapshots freeze their tasks for nearly as long as they may.
func freezeProblems(byVolume map[string]treesync.Health) (all []problems.Problem) {
	for _, volume := range slices.Sorted(maps.Keys(byVolume)) {
		// The limit of a default copy is so short that a freeze near it harms nobody. If the copy fails, the leader says so.
		if s := byVolume[volume]; s.Freeze > 0 && s.MaxPause != volumes.DefaultCopyPause {
			all = append(all, problems.New(problems.VolumeFreezesLong, volume, s.MaxPause, s.Cause).
				WithDetails(fmt.Sprintf("a freeze takes %s; to shorten it, %s", s.Freeze.Round(100*time.Millisecond), s.Cure)).
				WithHint(fmt.Sprintf("skep volume update %s -o max_pause=%s  # allows longer freezes", api.ShellWord(volume), 3*s.MaxPause)))
		}
	}
	return all
}

// A snapshot takes only the ranges that the kernel reports as written. An audit compares all files, and has found a
// change that was not reported. Later snapshots have it, but backups from before the audit may lack it.
func missedWriteProblems(names []string) (all []problems.Problem) {
	for _, volume := range names {
		all = append(all, problems.New(problems.VolumeWriteMissed, volume).
			WithDetails("the node has since compared the volume's files with their local mirror, so make a new backup", "the cause is a fault of the disk, the memory or the kernel").
			WithHint("skep volume backup "+api.ShellWord(volume)))
	}
	return all
}

// setAsideProblems reports the local volumes with data that a swarm volume may lack.
func (h *Host) setAsideProblems(losses []Loss) (all []problems.Problem) {
	from := h.volumes.Diverged()
	for _, name := range slices.Sorted(maps.Keys(from)) {
		path := h.volumes.Path(name)
		isLoss := slices.ContainsFunc(losses, func(l Loss) bool { return l.Local == name }) // a problem of its own
		if isLoss || h.HasNoData(path) {
			continue
		}
		kind := problems.VolumeSetAside
		if h.volumes.Replaced(name) { // a user has chosen other data for the volume
			kind = problems.VolumeReplaced
		}
		all = append(all, setAside(kind, name, from[name], path))
	}
	return all
}

func setAside(kind problems.Kind, name, from, path string) problems.Problem {
	return problems.New(kind, name, from).
		WithDetails("its files are in "+path+"; to make them the volume's data: skep volume promote "+api.ShellWord(from)+" --data ID",
			"once nothing in it is needed, run 'skep volume discard "+api.ShellWord(from)+" ID' on a manager, or 'skep volume rm "+api.ShellWord(name)+"' on the node that has it").
		WithHint("skep volume ls --all  # on a manager; shows its size, last write and ID")
}

// lossProblems returns one problem for each volume of which this node keeps a state from before it became empty. The
// problem is about the latest, and lists the older ones in its details.
func lossProblems(f problems.Facts, losses []Loss) (all []problems.Problem) {
	var named []string // named[i] is the volume of all[i]
	for _, loss := range slices.Backward(losses) {
		id := loss.ID(f.Info.NodeID)
		discard := fmt.Sprintf("skep volume discard %s %s", api.ShellWord(loss.Volume), id)
		if i := slices.Index(named, loss.Volume); i >= 0 {
			all[i] = all[i].WithDetails(fmt.Sprintf("the snapshot from before an earlier loss of files is %s old; to delete it: %s", api.Age(f.Now, loss.Taken), discard))
			continue
		}
		p := problems.New(problems.VolumeShrinks, loss.Volume, "since "+loss.Taken.UTC().Format(time.DateTime)+" UTC", "a snapshot of an earlier state on "+f.Self.Name).
			WithHint(fmt.Sprintf("skep volume promote %s --data %s  # reverts to that snapshot after confirmation, and keeps the replaced data", api.ShellWord(loss.Volume), id))
		if loss.Local == "" {
			p = p.WithDetails("keeping that snapshot needs more disk space on this node: until there is enough, the standby copy cannot be promoted")
		} else {
			p = p.WithDetails("to recover individual files, mount the local volume " + loss.Local + " on that node")
		}
		named = append(named, loss.Volume)
		all = append(all, p.WithDetails("if the files were deleted on purpose: "+discard,
			fmt.Sprintf("if it is usual for this volume to lose most of its files, also: skep volume update %s -o shrink=allow", api.ShellWord(loss.Volume))))
	}
	return all
}
