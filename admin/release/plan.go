package release

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/rollout"
	"skep/store/warning"
)

// Planning compares the wanted services of a stack with those that run, and gives each service one step: create,
// update, keep (it is unchanged), remove, or leave (it is not in the file, but stays). The plan has no side effects;
// a [Runner] sends the steps. A rollback is planned in the same way, with the specs of an earlier release.

// Wanted describes the services that a stack should have.
type Wanted struct {
	Stack string
	// Services have their images pinned to digests, and refer to networks by name instead of ID.
	Services []swarm.ServiceSpec
	// Prune removes the stack's other services.
	Prune bool
	// Inactive has the full names of the services whose profiles are not active. Prune leaves them.
	Inactive []string
	// Unset are variables that the file uses, and that have no value.
	Unset []string
	// Unpinned is set for the dry run before a deploy, when the images are not built or resolved yet. A service that
	// seems unchanged may then still get a new image.
	Unpinned bool
	// StopJobs interrupts running migrations instead of waiting for them.
	StopJobs bool
	// BackTo is the release to roll back to, or nil for a deploy. If it is set, Services and Prune are not used.
	BackTo *object.Release
}

// Planned is the result of [Plan].
type Planned struct {
	// Release has no number, author or file yet.
	Release *object.Release
	// Changes has, by service, the fields that its step changes.
	Changes map[string][]api.StackChange
	// Notes tell the user about choices that Skep has made, and Warnings about possible mistakes.
	Notes    []string
	Warnings warning.List
	// Updates is the stack's next [object.Decisions.Updates].
	Updates map[string]object.UpdateDefaults
	// ids has the IDs of the existing services, by name.
	ids map[string]string
}

// planner holds the arguments of [Plan].
type planner struct {
	Planned
	last *object.Release
	want Wanted
	now  State
}

// Plan returns the steps that give a stack the wanted services. last is its newest release, or nil. An unchanged
// service gets no request, so it keeps its tasks and its previous spec.
func Plan(last *object.Release, want Wanted, now State) Planned {
	p := planner{last: last, want: want, now: now}
	p.Release = &object.Release{Stack: want.Stack, Outcome: object.Deploying, StopsJobs: want.StopJobs, Since: now.newestTaskVersion()}
	p.Updates = now.keptUpdateDefaults()
	p.Changes = map[string][]api.StackChange{}
	p.ids = map[string]string{}
	for _, live := range now.Services {
		p.ids[live.Spec.Name] = live.ID
	}
	specs := p.specs()
	removed := p.addOthers(specs)
	for _, spec := range inOrder(want.Stack, specs) {
		p.add(spec)
	}
	p.addFollowers(specs)
	for _, name := range removed {
		p.addRemoval(name)
	}
	p.markBystanders()
	p.warnOfVariables()
	p.warnOfUnseenFiles()
	return p.Planned
}

// specs returns copies of the wanted specs. A deploy adds defaults for safe updates to them. A rollback adjusts the
// earlier specs, so that it neither repeats finished work, nor undoes operations, nor returns to outdated data.
func (p *planner) specs() (specs []swarm.ServiceSpec) {
	if back := p.want.BackTo; back != nil {
		p.Release.Origin = cmp.Or(back.Origin, back.Number)
		p.Release.AtOnce = true // these services have run together before
		for i := range back.Steps {
			if old := &back.Steps[i]; old.Spec != nil {
				specs = append(specs, p.withCurrentData(p.withOperations(p.rollbackSpec(old))))
			}
		}
		return specs
	}
	for _, spec := range p.want.Services {
		specs = append(specs, p.withSafeUpdates(object.Copy(spec)))
	}
	return specs
}

// addOthers handles the stack's services that are not among the wanted ones. It adds a step for each that stays, and
// returns the names of those to remove.
func (p *planner) addOthers(wanted []swarm.ServiceSpec) (removed []string) {
	byName := func(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }
	isRollback := p.want.BackTo != nil
	for _, live := range slices.SortedFunc(slices.Values(p.now.Services), byName) {
		step := object.ReleaseStep{Name: live.Spec.Name, Action: object.StepLeave}
		switch {
		case slices.ContainsFunc(wanted, func(s swarm.ServiceSpec) bool { return s.Name == step.Name }):
			continue
		case slices.Contains(p.want.Inactive, step.Name): // the file has it, so it stays
			if p.want.Prune {
				p.warn(warning.InactiveServiceKept, step.Name, "service %s keeps running: its profile is not active, and --prune removes only services that are not in the file. "+
					"To remove it, run 'skep service rm %[1]s'", step.Name)
			}
		case !isRollback && p.want.Prune, isRollback && p.wasAddedByFile(step.Name):
			// Either the user has asked for --prune, or the rollback undoes the deploy that added the service.
			removed = append(removed, step.Name)
			continue
		case !isRollback:
			p.Warnings = append(p.Warnings, warning.Once(warning.ServiceNotInFile, step.Name, "service %s is not in the Compose file and keeps running", step.Name))
		}
		p.Release.Steps = append(p.Release.Steps, step)
	}
	return removed
}

// wasAddedByFile reports whether a deploy has added a service since the target of the rollback, which must then
// remove it. A service that was created by hand stays, unless the last release was about to remove it.
func (p *planner) wasAddedByFile(name string) bool {
	latest := p.last.Step(name)
	inTarget := p.want.BackTo.Step(name)
	wasAbsent := inTarget == nil || inTarget.Action == object.StepRemove
	inLatest := latest != nil && (latest.Spec != nil || latest.Unsent())
	return wasAbsent && inLatest
}

// add appends the step that creates, updates or keeps a wanted service.
func (p *planner) add(spec swarm.ServiceSpec) {
	step := object.ReleaseStep{Name: spec.Name, Action: object.StepCreate, Spec: &spec}
	changes := api.DiffSpecs(nil, spec)
	if live := p.now.Service(spec.Name); live != nil {
		step.Action = object.StepUpdate
		step.Before = digest(live.Spec)
		changes = p.changes(&step, live)
	}
	if len(changes) == 0 {
		step.Action = object.StepKeep
	}
	step.MustAnswer = p.mustListen(&spec)
	if why := p.now.whyUnschedulable(&step); why != "" {
		p.warn(warning.WaitsForNode, step.Name, "service %s: %s. The release waits for a node, and stops no task until then", step.Name, why)
	}
	p.Changes[step.Name] = changes
	p.Release.Steps = append(p.Release.Steps, step)
}

// changes returns the fields that a step changes in an existing service. With none, the step needs no request.
func (p *planner) changes(step *object.ReleaseStep, live *swarm.Service) []api.StackChange {
	changes := Differences(live.Spec, *step.Spec)
	if len(changes) > 0 && p.want.BackTo == nil {
		p.warnOfUndoing(live, step.Spec)
	}
	isPaused := live.JobStatus == nil && rollout.Paused(live.UpdateStatus)
	switch {
	case isRunByRelease(live) && !isScheduled(step.Spec):
		return p.jobChanges(step, live, changes)
	case len(changes) == 0 && isPaused:
		// Sending the same spec again resumes a paused update. That is safe, because the updater stops no working task
		// while the new ones fail.
		return []api.StackChange{{Field: "Update", From: "paused", To: "goes on"}}
	}
	return changes
}

// warnOfUndoing warns of the manual changes to a service that are lost when it is reset to match the Compose file.
func (p *planner) warnOfUndoing(live *swarm.Service, spec *swarm.ServiceSpec) {
	if undone := p.now.undoneBy(p.last, live, spec); len(undone) > 0 {
		p.warn(warning.ChangesUndone, spec.Name, "service %s is reset to match the Compose file, which undoes %s", spec.Name, joinWithAnd(undone))
	}
	lastDeploy := LastOfFile(p.now.upTo(p.last))
	if lastDeploy != nil && p.now.hasOtherCode(lastDeploy, live) {
		p.warn(warning.ChangesUndone, spec.Name, "service %s was changed by other commands since release %d, and is now reset to match the Compose file", spec.Name, lastDeploy.Number)
	}
}

// markBystanders marks the unchanged services as bystanders, so that an unrelated broken service cannot make a good
// release fail and be rolled back. An unchanged service still counts if the release that deployed it did not succeed. A
// repeated deploy has the same bystanders as before.
func (p *planner) markBystanders() {
	isRepeated := Repeats(p.last, p.Release)
	for i := range p.Release.Steps {
		step := &p.Release.Steps[i]
		switch {
		case step.Action != object.StepKeep: // only unchanged services are marked here
		case p.last == nil:
			// There is no history. If this deploy changes nothing, it may be the retry of one that did not succeed, so
			// all services count. Otherwise only the changed ones do.
			step.Bystander = !allSent(p.Release)
		case isRepeated:
			step.Bystander = p.last.Step(step.Name).Bystander
		default:
			step.Bystander = !isUnproven(p.last, step.Name) && !p.now.isFront(p.Release, step)
		}
	}
}

// isUnproven reports whether a service was a part of the last release, and that has not succeeded.
func isUnproven(last *object.Release, service string) bool {
	return specIn(last, service) != nil && last.Outcome != object.Succeeded && !last.Step(service).Bystander
}

// mustListen reports whether a service has to listen on one of its ports to count as running. A service that already
// runs without listening, for example because its only port is for a debugger, may continue like that.
func (p *planner) mustListen(spec *swarm.ServiceSpec) bool {
	live := p.now.Service(spec.Name)
	switch {
	case p.want.BackTo != nil:
		return p.want.BackTo.Step(spec.Name).MustAnswer
	case live == nil:
		return true
	case isUnproven(p.last, spec.Name) && p.last.Step(spec.Name).MustAnswer:
		return true // what runs now is no standard
	}
	return !slices.ContainsFunc(p.now.tasksOf(live), Task.servesNothing)
}

// warnOfVariables warns of variables that were set for the last deploy and are unset now. The default in the Compose
// file would silently replace such a value, which may be a password.
func (p *planner) warnOfVariables() {
	kept := p.now.Variables
	if kept == nil {
		return
	}
	had := slices.Concat(slices.Collect(maps.Keys(kept.Values)), kept.Missing)
	missing := slices.DeleteFunc(had, func(name string) bool { return !slices.Contains(p.want.Unset, name) })
	for _, name := range slices.Sorted(slices.Values(missing)) {
		question := ""
		if slices.Contains(kept.Supplied[".env"], name) {
			question = ": is .env missing?"
		}
		p.warn(warning.VariableDropped, name, "variable %s is not set, but was set for the last deploy%s", name, question)
	}
}

func (p *planner) warn(code warning.Code, subject, format string, args ...any) {
	p.Warnings = append(p.Warnings, warning.New(code, subject, format, args...))
}

// inOrder sorts specs by name, but puts each after its dependencies.
func inOrder(stack string, specs []swarm.ServiceSpec) (sorted []swarm.ServiceSpec) {
	unsorted := map[string]swarm.ServiceSpec{}
	for _, spec := range specs {
		unsorted[spec.Name] = spec
	}
	var add func(name string)
	add = func(name string) {
		spec, ok := unsorted[name]
		if !ok {
			return
		}
		delete(unsorted, name) // this ends the recursion in a cycle, which the swarm refuses later
		for _, other := range waitsFor(stack, &spec) {
			add(other)
		}
		sorted = append(sorted, spec)
	}
	for _, name := range slices.Sorted(maps.Keys(unsorted)) {
		add(name)
	}
	return sorted
}

// waitsFor returns the names that a service's dependencies may have in its stack. The label may give a name with or
// without the stack's prefix, so both readings are returned.
func waitsFor(stack string, spec *swarm.ServiceSpec) (names []string) {
	after, _ := labelspec.List(spec.Labels[labelspec.After]) // the swarm rejects an invalid list
	for _, name := range after {
		names = append(names, stack+"_"+name)
		if strings.HasPrefix(name, stack+"_") {
			names = append(names, name)
		}
	}
	return names
}

// Steps returns the plan as clients see it.
func (p Planned) Steps() (steps []api.StackStep) {
	for _, step := range p.Release.Steps {
		if step.Action != object.StepLeave {
			steps = append(steps, api.StackStep{Kind: "service", Name: step.Name, Action: string(step.Action), ID: p.ids[step.Name], Changes: p.Changes[step.Name]})
		}
	}
	return steps
}
