package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// When the node with a volume's data (its home) is lost, "skep volume promote" replaces that data with a copy, a
// backup or nothing. Package store/volumes plans this for the volume's whole group, which is the volumes that tasks
// mount together. This file finds the backups that the plan may use, and turns the plan into the proposal that the
// user confirms, with a note on everything that could surprise them.

// fallbacks returns the best backup of each lost volume of v's group, by volume ID. It skips a volume whose copies
// are all at least as new as its last backup, so that an unreachable backup target does not delay the usual
// promotion.
func (a *API) fallbacks(ctx context.Context, s *store.Snapshot, v *object.Volume, dirs []volumes.DataDir, want volumes.Choice) map[string]volumes.Fallback {
	all := map[string]volumes.Fallback{}
	for _, member := range volumes.NewUsage(s).Group(v) {
		copies := slices.DeleteFunc(slices.Clone(dirs), func(d volumes.DataDir) bool {
			reachable := volumes.Up(s, d.Node) && volumes.OnFailedDisk(s, d.Node, member.Name) == ""
			isCompleteCopy := d.Serves(member) && d.Taken != 0 && d.Node != member.Home
			return !isCompleteCopy || !reachable
		})
		older := func(d volumes.DataDir) bool { return member.Backup.Last != nil && d.Taken < member.Backup.Last.Taken }
		backupMayBeNewest := len(copies) == 0 || slices.ContainsFunc(copies, older)
		givenUp := want.Empty && member == v
		canBeRestored := member.Target != "" && volumes.Lost(s, member)
		if canBeRestored && backupMayBeNewest && !givenUp {
			all[member.ID] = a.fallback(ctx, s, member)
		}
	}
	return all
}

// fallback returns the best backup that v itself has made. The target may also have backups of other volumes of the
// same name, but only admins may restore those.
func (a *API) fallback(ctx context.Context, s *store.Snapshot, v *object.Volume) volumes.Fallback {
	if err := checkHasBackups(s, v); err != nil {
		return volumes.Fallback{Err: err}
	}
	repo, err := a.backupsOn(ctx, s, a.State.Swarm.Info(ctx).NodeID, v.Target, v.Name)
	if err != nil {
		return volumes.Fallback{Err: err}
	}
	own := repo.only(repo.own)
	if len(own) == 0 {
		if v.Backup.Last != nil {
			return volumes.Fallback{Err: repo.missing("")} // the record knows of a backup that the target has lost
		}
		return volumes.Fallback{}
	}
	// A volume that keeps its present data is no reason to go back to an older backup.
	others := slices.DeleteFunc(a.companions(ctx, s, v, a.State.Swarm.Info(ctx).NodeID, v.Target), func(c companion) bool { return !volumes.Lost(s, c.volume) })
	b, _, err := repo.newestShared(own, others, false)
	if err != nil {
		return volumes.Fallback{Err: err}
	}
	return volumes.Fallback{Backup: &b}
}

// describeRecovery fills in the proposal from the plan for v's group.
func describeRecovery(proposal *api.Promotions, s *store.Snapshot, v *object.Volume, plan *volumes.Recovery, f inventory, backups map[string]volumes.Fallback) {
	proposal.Node = volumes.NodeName(s, plan.Node)
	proposal.NodeID = plan.Node
	for _, p := range plan.Promotions {
		proposal.Copies = append(proposal.Copies, promotionView(s, p, f))
		proposal.Notes = append(proposal.Notes, newerBackupNote(proposal.Now, p, backups[p.Volume.ID])...)
	}
	addFill := func(member *object.Volume, b *api.VolumeBackup) {
		proposal.Fills = append(proposal.Fills, api.Fill{
			Volume: member.Name, Backup: b, Size: member.Size, Files: member.Files, Epoch: member.Epoch, Others: otherDataDirs(s, member, "", f), Unreached: unreached(s, member),
		})
	}
	for _, r := range plan.Restores {
		addFill(r.Volume, new(backupView(r.Backup)))
	}
	for _, member := range plan.Empty {
		addFill(member, nil)
		if b := member.Backup.Last; b != nil && member.Target != "" {
			proposal.Notes = append(proposal.Notes, fmt.Sprintf("The last backup of volume %s is not used (%s), so the volume starts empty.", member.Name, backupSummary(proposal.Now, b)))
		}
		if member.Labels[labelspec.Folder]+member.Labels[labelspec.File] != "" {
			proposal.Notes = append(proposal.Notes, fmt.Sprintf("Volume %s got its initial files from a Compose project. Copy them in again with 'skep volume cp'.", member.Name))
		}
	}
	if why := volumes.OnFailedDisk(s, v.Home, v.Name); why != "" {
		proposal.Notes = append(proposal.Notes, fmt.Sprintf("The current data of volume %s is not used, even if it is newer, because %s. Nothing is lost if you wait until that disk works again.", v.Name, why))
	}
	var untouched []*object.Volume
	keepsPresentData := len(plan.Promotions) > 0 && plan.Promotions[0].Stays(s)
	if !keepsPresentData {
		untouched = volumes.Untouched(s, append(plan.Changed(), v)...)
	}
	for _, member := range plan.Followers(s) {
		proposal.Followers = append(proposal.Followers, member.Name)
	}
	proposal.Notes = slices.Concat(proposal.Notes, commonInstantNote(plan), mixedInstantsNote(plan), untouchedNotes(untouched), obstacles(s, v, plan.Node))
}

// untouchedNotes warns of the volumes that keep their present data, while another volume of the same tasks gets older
// data.
func untouchedNotes(untouched []*object.Volume) (notes []string) {
	for _, m := range untouched {
		notes = append(notes, fmt.Sprintf("Volume %s, which the same tasks use, keeps its current data. "+
			"A database that spans both volumes may be inconsistent, or may replay from its log the changes that you want to undo.", m.Name))
	}
	return notes
}

func promotionView(s *store.Snapshot, p volumes.Promotion, f inventory) api.Promotion {
	v := p.Volume
	out := api.Promotion{
		Volume: v.Name, Node: volumes.NodeName(s, p.Node), NodeID: p.Node, Data: new(dataDirView(s, &p.DataDir)), Stays: p.Stays(s),
		Others: otherDataDirs(s, v, p.Handle(), f), Unreached: unreached(s, v),
	}
	if p.Serves(v) {
		out.Taken = instant(p.Taken)
		out.Final = volumes.HasEveryWrite(s, v, p.Epoch, p.Taken)
	}
	return out
}

// unreached returns the name of v's home if that is in the swarm, is not up, and may still write. Clients advise switching
// that machine off, so a rehearsal names none: the machine serves the real swarm's volume.
func unreached(s *store.Snapshot, v *object.Volume) string {
	mayWriteUnseen := !volumes.Up(s, v.Home) && !volumes.HomeEndedCleanly(s, v)
	if _, member := s.Nodes.Get(v.Home); member && mayWriteUnseen && !s.Rehearsal() {
		return volumes.NodeName(s, v.Home)
	}
	return ""
}

// otherDataDirs returns the usable data directories of v that the user could choose instead of the one with the handle
// chosen.
func otherDataDirs(s *store.Snapshot, v *object.Volume, chosen string, f inventory) (list []api.DataDir) {
	for _, o := range f.dirs {
		isCandidate := o.Whole && o.Role != volumes.Mirror && o.Role != volumes.Earlier
		isAlternative := o.Name == v.Name && o.Handle() != chosen
		if isCandidate && isAlternative {
			view := dataDirView(s, &o)
			_, view.Recorded = f.unheard[o.Node]
			list = append(list, view)
		}
	}
	return list
}

// newerBackupNote returns a note if the volume has a backup that is newer than the promoted copy.
func newerBackupNote(now time.Time, p volumes.Promotion, fallback volumes.Fallback) []string {
	b := cmp.Or(fallback.Backup, p.Volume.Backup.Last)
	isBackupNewer := b != nil && b.Taken > p.Taken
	if p.Taken == 0 || !isBackupNewer {
		return nil
	}
	note := fmt.Sprintf("Volume %s has a newer backup (%s), which ", p.Volume.Name, backupSummary(now, b))
	if fallback.Err != nil {
		return []string{note + "cannot be read now: " + fallback.Err.Error()}
	}
	return []string{note + "was not chosen. To use it instead, run: skep volume restore " + p.Volume.Name}
}

func backupSummary(now time.Time, b *object.Backup) string {
	text := fmt.Sprintf("%s old, %d files, %s", api.Age(now, instant(b.Taken)), b.Files, units.HumanSizeWithPrecision(float64(b.Size), 3))
	if b.Flaw != "" {
		text += ", marked as " + string(b.Flaw)
	}
	return text
}

// commonInstantNote returns a note if the plan takes an older snapshot of a volume, so that all promoted volumes have
// data of the same point in time.
func commonInstantNote(plan *volumes.Recovery) []string {
	ps := plan.Promotions
	i := slices.IndexFunc(ps, func(p volumes.Promotion) bool { return p.Role == volumes.Earlier || p.ForInstant })
	someWentBack := i >= 0 && len(ps) >= 2
	if !someWentBack || slices.ContainsFunc(ps, func(p volumes.Promotion) bool { return p.Taken != ps[i].Taken }) {
		return nil
	}
	return []string{"These volumes continue from the same point in time, so that they are consistent. Newer copies of individual volumes are kept as \"set aside\"."}
}

// mixedInstantsNote warns if the volumes of a plan get data of different points in time.
func mixedInstantsNote(plan *volumes.Recovery) []string {
	var names []string
	instants := map[int64]bool{}
	for _, p := range plan.Promotions {
		if p.Taken != 0 {
			names = append(names, p.Volume.Name)
			instants[p.Taken] = true
		}
	}
	for _, r := range plan.Restores {
		names = append(names, r.Volume.Name)
		instants[r.Backup.Taken] = true
	}
	if len(instants) < 2 {
		return nil
	}
	return []string{"Volumes " + strings.Join(names, " and ") + " have data from different points in time. " +
		"A database that spans them may be inconsistent. To return them to the same point in time, choose the oldest copy with --data."}
}

// obstacles returns notes on the problems that the tasks of v's group will have on their new node: they may be unable
// to run there, and their local data stays on the former home.
func obstacles(s *store.Snapshot, v *object.Volume, node string) (notes []string) {
	n, ok := s.Nodes.Get(node)
	changesHome := v.Home != "" && v.Home != node
	if !ok || !changesHome {
		return nil
	}
	name, usage := volumes.NodeName(s, node), volumes.NewUsage(s)
	if n.Spec.Availability == swarm.NodeAvailabilityPause {
		notes = append(notes, fmt.Sprintf("The tasks wait while %s is paused. To resume it, run: docker node update --availability active %[1]s", name))
	}
	for _, m := range usage.Group(v) {
		if why := usage.Unfit(m, n); why != "" {
			notes = append(notes, fmt.Sprintf("The tasks cannot run on %s while %s.", name, why))
		}
		for _, user := range usage.Users(m) {
			for _, data := range homes.Volumes(&user.Service.Spec.TaskTemplate) {
				notes = append(notes, localDataNote(s, user, data, volumes.NodeName(s, v.Home), name)...)
			}
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// localDataNote warns that data, a local volume or a directory that a service writes to, stays on the node from when
// the service moves to the node to. It returns nothing for a swarm volume, or for data that a label allows on
// any node.
func localDataNote(s *store.Snapshot, user volumes.User, data, from, to string) []string {
	ofSwarm := slices.ContainsFunc(volumes.UsesIn(s, user.Service, max(user.Slot, 1)), func(u volumes.Use) bool { return u.Mount.Source == data })
	switch service := user.Service.Spec.Name; {
	case ofSwarm, labelspec.DataAnywhere(user.Service.Spec.Labels)(data):
		return nil
	case path.IsAbs(data):
		return []string{fmt.Sprintf("Service %s also writes to the directory %s, which stays on %s. The service will use the same path on %s: create the directory there if it is missing.", service, data, from, to)}
	default:
		return []string{fmt.Sprintf("Service %s also has the local volume %s, which stays on %s. The service will use a volume with that name on %s, which may be empty.", service, data, from, to)}
	}
}
