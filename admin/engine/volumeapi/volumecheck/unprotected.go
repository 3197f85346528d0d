package volumecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// Data that has neither a copy nor a backup on another disk is lost with its disk. That is a problem, except where an
// alert would only punish an upgrade or a first try. It is then a note, which fails no check and stops no heartbeat:
//
//   - for data from version 1.2.0 or earlier, which includes local volumes, since a new volume of a single task is a swarm volume;
//   - on a single node without a backup target;
//   - while a first copy or backup can still be expected.

// newDataGrace is how long new data may be without a second place: a node may be about to join, and a first sync may
// have to be repeated.
const newDataGrace = 10 * time.Minute

// Notes returns the findings of unprotected data that are no problems.
func Notes(s *store.Snapshot, now time.Time) (notes []problems.Problem) {
	_, notes = unprotected(s, now)
	notes = append(notes, unprotectedLocal(s)...)
	for i := range notes {
		notes[i].Severity = problems.Info
	}
	return notes
}

// unprotected finds the swarm volumes whose data is on one disk only.
func unprotected(s *store.Snapshot, now time.Time) (found, notes []problems.Problem) {
	usage := volumes.NewUsage(s)
	isFirstTry := s.Nodes.Len() < 2 && s.StateBackups.Len() == 0
	for v := range s.Volumes.All() {
		if !needsProtection(s, usage, v) || isCopied(usage, v, now) {
			continue
		}
		last := v.Backup.Last
		p := problems.New(problems.VolumeUnprotected, v.Name, volumes.NodeName(s, v.Home))
		isNote := !v.Defaults.New
		switch {
		case v.Target == "":
			p = withRemedy(s, usage, v, p)
			isNote = isNote || isFirstTry || now.Sub(time.Unix(0, v.Defaults.DataSince)) < newDataGrace
		case last == nil:
			// A backup that fails or is late is a problem of its own.
			p = p.WithHint("skep volume backup " + v.Name + "  # makes its first backup now")
			isNote = true
		case last.SameDisk:
			p = problems.New(problems.BackupOnSameDisk, v.Name, volumes.NodeName(s, v.Home), v.Target).
				WithDetails("mount a share or another disk at the target's directory, or use a target on another machine").
				WithHint("skep volume backup " + v.Name + "  # once the target is on another disk")
		default:
			continue
		}
		if isNote {
			notes = append(notes, p)
		} else {
			found = append(found, p)
		}
	}
	byName := func(a, b problems.Problem) int { return cmp.Compare(a.Subject.Name, b.Subject.Name) }
	slices.SortFunc(found, byName)
	slices.SortFunc(notes, byName)
	return found, notes
}

// needsProtection reports whether a volume is in order, and has data that exists nowhere else.
func needsProtection(s *store.Snapshot, usage *volumes.Usage, v *object.Volume) bool {
	isAtRest := volumes.Opened(v) && v.Error == "" && v.Move == nil && !v.Removing
	if !isAtRest || !volumes.Up(s, v.Home) || s.Rehearsal() {
		return false
	}
	hasData := v.Files > 0 && v.Vacant == 0
	if v.Defaults.New {
		// The leader may not have seen the data yet when a backup is made right after a deploy.
		backupHasData := v.Backup.Last != nil && v.Backup.Last.Size > 0 && v.Vacant <= 0
		hasData = backupHasData || v.Defaults.DataSince != 0 && v.Vacant == 0
	}
	isAnywhere := func(u volumes.User) bool { return labelspec.DataAnywhere(u.Service.Spec.Labels)(v.Name) }
	// The replicas of a service with a volume for each slot are each other's copies.
	isReplicated := v.Defaults.PerSlot
	return hasData && !isReplicated && !slices.ContainsFunc(usage.Users(v), isAnywhere)
}

// isCopied reports whether a volume has a recent standby copy, or is getting its first.
func isCopied(usage *volumes.Usage, v *object.Volume, now time.Time) bool {
	protection := usage.Protection(v)
	if protection.Copies > 1 {
		return true // if a copy that an option asks for is missing, standbys reports that
	}
	return slices.ContainsFunc(v.Copies, func(c object.VolumeCopy) bool {
		isOnItsWay := c.Taken == 0 && c.Error == ""
		isRecent := c.Taken != 0 && now.Sub(time.Unix(0, c.Taken)) < 3*protection.Every+copyGrace
		return c.Standby() && (isOnItsWay || isRecent)
	})
}

// withRemedy adds to p why a volume without backups has no copy, and the command that protects it.
func withRemedy(s *store.Snapshot, usage *volumes.Usage, v *object.Volume, p problems.Problem) problems.Problem {
	copyIt := fmt.Sprintf("skep volume update %s -o copies=2", v.Name)
	hasOtherNode := slices.ContainsFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return n.ID != v.Home && usage.Unfit(v, n) == "" })
	standby := slices.IndexFunc(v.Copies, func(c object.VolumeCopy) bool { return c.Standby() })
	switch {
	case !hasOtherNode:
		if s.Nodes.Len() > 1 {
			p = p.WithDetails("no other node can run its tasks, so none gets a copy")
		}
		return p.WithHint(backupHint(s, v.Name))
	case !usage.Protection(v).DefaultCopy:
		return p.WithHint(copyIt)
	case standby >= 0 && v.Copies[standby].Error != "":
		c := v.Copies[standby]
		return p.WithDetails("its copy on " + volumes.NodeName(s, c.Node) + " fails: " + c.Error).
			WithHint(copyIt + "  # allows the copy longer freezes, and more disk space")
	}
	return p.WithDetails("by default, a copy needs another node that is ready and active, and must leave half of both disks free").
		WithHint(copyIt + "  # also uses a fuller disk")
}

// backupHint returns the command that gives a volume backups, on a target that the swarm has if possible.
func backupHint(s *store.Snapshot, volume string) string {
	for b := range s.StateBackups.All() {
		return fmt.Sprintf("skep volume update %s -o backup=%s", volume, api.ShellWord(b.ID))
	}
	return "skep volume defaults -o backup=SECRET  # the secret describes a backup target"
}

// unprotectedLocal finds the local volumes and directories of services with one task, including global ones that run on a
// single node. Skep neither copies them nor backs them up.
func unprotectedLocal(s *store.Snapshot) (all []problems.Problem) {
	for svc := range s.Services.All() {
		if !homes.MountsData(&svc.Spec.TaskTemplate) {
			continue
		}
		isPinnedGlobal := svc.Spec.Mode.Global != nil && s.Nodes.Len() > 1 && len(homes.Running(s, svc)) == 1
		if !object.HasOneTask(&svc.Spec) && !isPinnedGlobal {
			continue
		}
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			if !object.Ended(t.DesiredState) && homes.Ran(t) {
				all = append(all, localNotes(s, svc, t)...)
			}
		}
	}
	slices.SortFunc(all, func(a, b problems.Problem) int { return strings.Compare(a.What, b.What) })
	return slices.CompactFunc(all, func(a, b problems.Problem) bool { return a.What == b.What })
}

// localNotes returns a note for each volume or directory in which a task keeps data on its node.
func localNotes(s *store.Snapshot, svc *object.Service, t *object.Task) (notes []problems.Problem) {
	node := volumes.NodeName(s, t.NodeID)
	for _, data := range homes.WrittenOnNode(&svc.Spec) {
		name := homes.Name(s, homes.Trace{Task: t, Volume: data})
		if volumes.Named(s, name) != nil || labelspec.DataAnywhere(svc.Spec.Labels)(data) {
			continue
		}
		if homes.CanAdopt(&svc.Spec, data) {
			notes = append(notes, problems.New(problems.VolumeUnprotected, name, node).
				WithHint(fmt.Sprintf("skep volume adopt %s --node %s  # makes this local volume a swarm volume, which can have both", api.ShellWord(name), api.ShellWord(node))))
			continue
		}
		notes = append(notes, problems.New(problems.LocalDataUnprotected, svc.Spec.Name, labelspec.DescribeData(name), node).WithPart(name+" on "+node).
			WithDetails("back it up yourself, or stop the service, copy the files into a swarm volume with 'skep volume cp', and mount that in a service with one replica").
			WithHint("skep service inspect --pretty "+svc.Spec.Name+"  # shows its mounts"))
	}
	return notes
}
