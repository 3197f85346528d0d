package volumes

import (
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	rules "skep/store/volumes"
)

// If a volume's home, the node with its data, is lost, its tasks normally wait. But many volumes never hold data: an
// image declares one that its program does not use, or two services share a socket. We call such a volume vacant, and
// start it empty on another node instead. A volume for a project's directory that no task has changed is vacant, too:
// the next task fills it from its spec.
//
// A database that has yet to write its first file must not be mistaken for this, and Redis may take an hour to do so. A
// volume that a user has named is therefore never vacant just because it is empty. And while the home is up, the leader
// records a volume as vacant only if the home reports no data after the tasks have run for a while (noteVacancy). When
// the home is lost, only a recent note counts (restartVacantElsewhere).

const (
	// vacantAfter is how long a task must have run without writing a file.
	vacantAfter = 30 * time.Second
	// pollVacant is the polling interval for a home without data. A first file that is written after the last poll stays
	// on the lost node, and is set aside if that returns.
	pollVacant = 5 * time.Second
	// vacantStep is how often a record notes that its volume is still vacant, and vacantLife how old that
	// note may be when the home goes down. An older one is from before a time without a leader.
	vacantStep = 5 * time.Minute
	vacantLife = vacantStep + 2*time.Minute
)

// mayBeVacant reports whether v's home has no data, and no user has asked to protect what it will get. Defaults
// do not count: they apply to every volume that an image declares, and must not make its service wait.
func (mv *mover) mayBeVacant(v *object.Volume) bool {
	home := mv.openHome(v)
	if home == nil {
		return false
	}
	// A user names a volume in order to keep data in it, unless it is for a socket.
	isUnused := home.Vacant && (object.IsAnonymousName(v.Name) || home.HasSocket)
	if !isUnused && !mv.isInRelease(v, home) {
		return false
	}
	// A copy that nobody asked for is set aside if the volume starts again.
	getsAskedCopies := !mv.usage.Uncopied(v) && slices.ContainsFunc(mv.group(v), rules.AsksForCopies)
	return v.Options["backup"] == "" && !getsAskedCopies && len(mv.usage.Users(v)) > 0
}

// isInRelease reports whether the home has only files that a deploy uploaded, and that v's services can put there
// again. Whichever task starts first must find the files, so each service has to carry some version of them.
func (mv *mover) isInRelease(v *object.Volume, home *dir) (found bool) {
	for _, user := range mv.usage.Users(v) {
		carried, _ := labelspec.FolderVersions(user.Service.Spec.TaskTemplate.ContainerSpec.Labels) // a wrong label carries none
		// An entrypoint repeats its chown on the next node, but a job does not.
		mayHaveReowned := home.Reowned && !user.ReadOnly && runsJobs(user.Service)
		if carried[v.Name] == "" || mayHaveReowned {
			return false
		}
		found = found || carried[v.Name] == home.Uploaded
	}
	return found
}

// runsJobs reports whether a service has tasks that run to completion, and do not start again after the loss of a node.
func runsJobs(svc *object.Service) bool {
	return rules.RunsOnce(&svc.Spec) || svc.Spec.Labels[labelspec.PreDeploy] != ""
}

// groupMayBeVacant is mayBeVacant for all volumes of v's group.
func (mv *mover) groupMayBeVacant(v *object.Volume) bool {
	return mv.mayBeVacant(v) && !slices.ContainsFunc(mv.group(v), func(m *object.Volume) bool { return !mv.mayBeVacant(m) })
}

// noteVacancy records whether a volume is vacant. Without a valid inventory from its home, the record stays as it is.
func (mv *mover) noteVacancy(v *object.Volume) {
	if n, member := mv.snap.Nodes.Get(v.Home); member && object.NodeReasonOf(n.Status) == object.NodeAway {
		v.Vacant = 0 // Skep is stopped there, so its tasks write unobserved, and a poweroff may follow
	}
	if !mv.up(v.Home) || !mv.disks.known(place{v.ID, v.Home}) {
		return
	}
	inventoryTime := mv.disks.inventories[v.Home].at
	unsettled := func(t *object.Task) bool {
		return t.Status.State != swarm.TaskStateRunning || inventoryTime.Sub(time.Unix(0, t.RunningSince)) < vacantAfter
	}
	home := mv.openHome(v)
	if home == nil {
		return // the directory is lost, so the last note is all that is known
	}
	v.Vacant = 0 // unless it is set again below
	if mv.confirmed(v) && (home.Vacant || mv.isInRelease(v, home)) {
		v.Vacant = object.VacantSoFar
	}
	if !mv.confirmed(v) || !mv.mayBeVacant(v) {
		return
	}
	if tasks := mv.wantedTasks([]*object.Volume{v}); len(tasks) > 0 && !slices.ContainsFunc(tasks, unsettled) {
		v.Vacant = inventoryTime.Truncate(vacantStep).UnixNano() // truncated, so that the record changes only once in a step
	}
}

// restartVacantElsewhere starts the volumes of v's group, those that its tasks mount together, empty on another node.
// It does so only if all were vacant when their home went down, and not while that node is restarting. A volume that its
// services list in [labelspec.Anywhere] need not be vacant, and continues from its copy if that node has one.
func (mv *mover) restartVacantElsewhere(v *object.Volume) {
	if !mv.gone(v.Home) || v.Vacant <= 0 && !mv.usage.Anywhere(v) {
		return
	}
	lostAt := mv.now
	if n, member := mv.snap.Nodes.Get(v.Home); member {
		if homes.Restarting(n) || object.NodeReasonOf(n.Status) == object.NodeLate {
			return
		}
		lostAt = time.Unix(0, n.StateSince)
	}
	group := mv.group(v)
	mayHaveData := func(m *object.Volume) bool {
		recent := m.Vacant != 0 && lostAt.Sub(time.Unix(0, m.Vacant)).Abs() < vacantLife
		troubled := m.Error != "" || m.Rival != ""
		changes := m.Move != nil || m.Removing || troubled
		stillVacant := recent && !changes && m.Home == v.Home
		isProtected := m.Options["backup"] != "" || rules.AsksForCopies(m)
		// A failover has a lease, and so loses less.
		isGivenUp := mv.usage.Anywhere(m) && !changes && m.Home == v.Home && !mv.usage.Protection(m).Failover
		return (!stillVacant || isProtected) && !isGivenUp
	}
	if slices.ContainsFunc(group, mayHaveData) || len(mv.wantedTasks(group)) == 0 {
		return
	}
	if mv.localDataLeftBehind(group) != "" {
		return // a database on a local volume would start empty, and the volume for its project directory would then keep it on the new node
	}
	candidates, _ := mv.candidates(group, func(n *object.Node) string {
		return cmp.Or(mv.whyCannotStore(group, n), mv.whyCannotStart(group, n.ID, mv.competingTasks(group, n.ID)))
	})
	if node := best(candidates); node != "" {
		for _, m := range group {
			from, taken := m.Home, lostAt.UnixNano()
			if m.Vacant <= 0 && hasCompleteCopy(m, node) {
				taken = rules.CopyOn(m, node).Taken
				rules.Rehome(m, node, object.OriginCopy)
				rules.Overtaken(m, taken)
				rules.Choose(mv.snap, m)
			} else {
				rules.StartAnew(mv.snap, m, node)
			}
			// No user has chosen this, so status warns if the node returns with writes. No lease has stopped its tasks.
			m.FailedOver = &object.Failover{From: from, Epoch: m.Epoch, Taken: taken, Heard: lostAt.UnixNano(), At: mv.now.UnixNano()}
		}
	}
}

// formerDir returns the old directory on the home of a volume that is about to start empty there, or nil.
func (e *evidence) formerDir(v *object.Volume) *dir {
	d := e.dirOn(v, v.Home)
	startsEmpty := rules.Anew(v) && rules.Chosen(e.snap, v)
	isOlder := d != nil && d.Epoch < v.Epoch
	if startsEmpty && isOlder {
		return d
	}
	return nil
}
