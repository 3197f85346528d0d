package forecast

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/datapath"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/startorder"
	"skep/store/volumes"
)

const noQuorum = "tasks are not replaced without a quorum"

// services describes each service by the fate of its tasks.
func (l *loss) services(down []*object.Node) {
	hit := map[string][]*object.Task{}
	for _, n := range down {
		for t := range l.State.Tasks.By(store.ByNode, n.ID) {
			if assigned(t) && wanted(t) {
				hit[t.ServiceID] = append(hit[t.ServiceID], t)
			}
		}
	}
	// A task that has no node yet may need one of these, too.
	for t := range l.State.Tasks.By(store.ByNode, "") {
		if wanted(t) && l.needsNode(t) {
			hit[t.ServiceID] = append(hit[t.ServiceID], t)
		}
	}
	byName := func(a, b *object.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }
	for _, svc := range slices.SortedFunc(l.State.Services.All(), byName) {
		switch why := l.missedRuns(svc); {
		case svc.PendingDelete:
		case why != "":
			l.add("service", svc.Spec.Name, api.Waits, "its next run cannot start: "+why)
		case len(hit[svc.ID]) > 0:
			l.out.Effects = append(l.out.Effects, l.fate(svc, hit[svc.ID]))
		case svc.Cron != nil || l.kept(svc) > 0:
			l.out.Unaffected = append(l.out.Unaffected, svc.Spec.Name)
		case !object.IsJob(svc.Spec.Mode) && l.State.CountTasks(svc.ID).Desired > 0:
			l.out.Notes = append(l.out.Notes, "service "+svc.Spec.Name+" has no running task now")
		}
	}
}

func wanted(t *object.Task) bool { return !object.Ended(t.DesiredState) && !t.IsPreDeploy() }

// needsNode reports whether the lost node has data of a task that is not assigned.
func (l *loss) needsNode(t *object.Task) bool {
	traces := homes.Of(l.State, t)
	return len(l.volumesHere(t)) > 0 || len(traces) > 0 && l.goesDown(traces[0].Task.NodeID)
}

// volumesHere returns the volumes of a task whose home the lost node is.
func (l *loss) volumesHere(t *object.Task) (here []*object.Volume) {
	for _, use := range volumes.UsesOf(l.State, t) {
		if use.Volume != nil && l.goesDown(use.Volume.Home) {
			here = append(here, use.Volume)
		}
	}
	return here
}

// fate describes a service that loses tasks.
func (l *loss) fate(svc *object.Service, lost []*object.Task) api.LossEffect {
	var targets, obstacles, caveats []string
	lacksData := false
	for _, t := range lost {
		next := l.successor(t)
		if why := l.obstacle(svc, t, next); why != "" {
			obstacles = append(obstacles, why)
			continue
		}
		targets = append(targets, l.name(next.NodeID))
		caveats = append(caveats, l.caveats(t, next.NodeID)...)
		lacksData = lacksData || len(homes.VolumesOf(l.State, t)) > 0
	}
	e := api.LossEffect{Type: "service", Name: svc.Spec.Name, Outcome: api.Waits}
	var parts []string
	if len(targets) > 0 {
		e.Outcome = api.Recovers
		parts = append([]string{"restarts " + english.Plural(len(targets), "task", "") + " on " + strings.Join(distinct(targets), ", ")}, distinct(caveats)...)
	}
	if kept := l.kept(svc); kept > 0 {
		e.Outcome = api.Continues
		parts = slices.Insert(parts, 0, "keeps "+english.Plural(kept, "task", ""))
	}
	switch {
	case e.Outcome == api.Recovers && lacksData:
		e.Outcome = api.Waits // a database that starts empty is not back
	case e.Outcome == api.Waits:
		parts = obstacles[:1]
	case len(obstacles) > 0 && !object.IsGlobal(svc.Spec.Mode):
		e.Degraded = true
		parts = append(parts, "lacks "+english.Plural(len(obstacles), "task", "")+": "+obstacles[0])
	}
	e.Reason = strings.Join(parts, "; ")
	return e
}

// kept counts the tasks of a service that run on the remaining nodes.
func (l *loss) kept(svc *object.Service) int {
	kept := 0
	for t := range l.State.Tasks.By(store.ByService, svc.ID) {
		if wanted(t) && t.Status.State == swarm.TaskStateRunning && !isDown(l.after, t.NodeID) {
			kept++
		}
	}
	return kept
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// successor returns the task that is to run in the slot of a lost one, or nil.
func (l *loss) successor(lost *object.Task) (next *object.Task) {
	for t := range l.after.TasksIn(lost.ServiceID, store.SlotOf(lost)) {
		if wanted(t) && (next == nil || t.Status.State == swarm.TaskStateRunning) {
			next = t
		}
	}
	return next
}

// obstacle says why the plans have not brought a lost task back, or returns "" if they have. next may be nil.
func (l *loss) obstacle(svc *object.Service, lost, next *object.Task) string {
	switch {
	case object.IsGlobal(svc.Spec.Mode) || l.State.Nodes.Len() == 1:
		return "it runs on no other node"
	case !l.out.Quorum:
		return noQuorum
	case next == nil:
		return "its restart policy does not replace the task"
	case l.missingEverywhere(lost) != "":
		return "no other suitable node has " + l.missingEverywhere(lost)
	case assigned(next) && l.lacksImageByID(next):
		return "no other node can pull its image, which is specified by ID"
	case next.Status.State == swarm.TaskStateRunning:
		return ""
	case !assigned(next):
		return cmp.Or(l.strandedVolume(lost), next.Status.Err, "no node can run the task")
	case l.losesImage(imageOf(l.after, next)):
		return "no other node has its image"
	}
	if wait, waits := startorder.Waiting(l.after, svc); waits {
		return "it " + wait.String()
	}
	return "" // it has a node, and only its restart delay has yet to pass
}

// missingEverywhere returns the source of a task's bind mount if each node that could otherwise take the task is missing
// one, or "". A task that is rejected for that is tried on the next node, so one node with all of them is enough.
func (l *loss) missingEverywhere(t *object.Task) (source string) {
	rev := l.State.Revision(t.ServiceID, t.SpecVersion)
	if rev == nil || !bindpaths.HasAny(&rev.Spec) {
		return ""
	}
	suits := scheduler.Suits(rev)
	for n := range l.after.Nodes.All() {
		if !suits(n) {
			continue
		}
		sources := bindpaths.SourcesOn(rev.Service, &rev.Spec, n)
		i := slices.IndexFunc(sources, func(s string) bool { return slices.Contains(l.Missing[n.ID], s) })
		if i < 0 {
			return ""
		}
		source = sources[i]
	}
	return source
}

// strandedVolume describes a volume of a task that has stayed on the lost node, or returns "".
func (l *loss) strandedVolume(t *object.Task) string {
	for _, v := range l.volumesHere(t) {
		switch now, _ := l.after.Volumes.Get(v.ID); {
		case now.Home != v.Home:
		case l.held[v.ID] != "":
			return "volume " + v.Name + " cannot fail over: " + l.held[v.ID]
		case v.Vacant > 0 && len(l.volumesHere(t)) > 1: // another volume holds it back
		case l.newestCopy(v) != nil:
			return "it needs 'skep volume promote " + v.Name + "'"
		default:
			return "volume " + v.Name + " has no copy on a working node"
		}
	}
	return ""
}

// caveats says what the successor of a task lacks on its node, or depends on.
func (l *loss) caveats(t *object.Task, node string) (all []string) {
	if here := l.volumesHere(t); len(here) > 0 && here[0].Lease != nil {
		text := "volume " + here[0].Name + " fails over"
		if wait := volumes.NewUsage(l.State).Protection(here[0]).FailoverAfter; wait > 0 {
			text += " after " + wait.String()
		}
		all = append(all, text)
	}
	for _, name := range homes.VolumesOf(l.State, t) {
		all = append(all, "without the data in "+homes.Name(l.State, homes.Trace{Task: t, Volume: name}))
	}
	if rev := l.State.Revision(t.ServiceID, t.SpecVersion); rev != nil && rev.Spec.ContainerSpec != nil {
		missing, hasAnswered := l.Missing[node]
		for _, m := range rev.Spec.ContainerSpec.Mounts {
			isThere := hasAnswered && bindpaths.MayBeMissing(m) && !slices.Contains(missing, m.Source)
			if m.Type == mount.TypeBind && datapath.Is(m.Source) && !isThere {
				all = append(all, "if "+m.Source+" exists there")
			}
		}
	}
	if l.onlyHolder(imageOf(l.State, t)) {
		all = append(all, "if the registry still has its image")
	}
	hasImage := slices.Contains(l.Images[imageOf(l.State, t)].Nodes, node)
	if hasLowDisk(l.State, node) && !hasImage {
		all = append(all, "if its image fits on "+l.name(node)+", which is low on disk space")
	}
	return all
}

// missedRuns says why a job with a schedule could no longer run, or returns "".
func (l *loss) missedRuns(svc *object.Service) string {
	if svc.Cron == nil {
		return ""
	}
	t := &object.Task{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1}
	switch {
	case !l.out.Quorum:
		return "there is no quorum"
	case l.losesImage(imageOf(l.State, t)):
		return "no other node has its image"
	case !fitsSomewhere(l.after, t) && fitsSomewhere(l.State, t):
		return "no other node is suitable"
	}
	return l.strandedVolume(t)
}

func fitsSomewhere(s *store.Snapshot, t *object.Task, except ...string) bool {
	for n := range s.Nodes.All() {
		takesTasks := !isDown(s, n.ID) && n.Spec.Availability == swarm.NodeAvailabilityActive && !slices.Contains(except, n.ID)
		if takesTasks && scheduler.Unfit(s, n, nil, []*object.Task{t}) == "" {
			return true
		}
	}
	return false
}
