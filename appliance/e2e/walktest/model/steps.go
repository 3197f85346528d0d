package model

// Step is something that an operator, a task or a registry does.
type Step string

// The steps.
const (
	// Deploy and Bad deploy a new commit, and Again the last one.
	Deploy Step = "deploy"
	Bad    Step = "bad"
	Again  Step = "again"
	// Docker builds a new commit in CI, and gives it to web and worker with docker stack deploy. DockerBad does
	// that with a commit whose web crashes.
	Docker    Step = "docker"
	DockerBad Step = "docker-bad"
	// Two deploys a second commit while the migration of the first runs.
	Two Step = "two"
	// Interrupt deploys a new commit, and kills the client while the migration runs.
	Interrupt Step = "interrupt"
	Rollback  Step = "rollback"
	// Restart is service update --force of web.
	Restart Step = "restart"
	// Scale stops the worker and adds a replica to web. If the worker is stopped, both get two.
	Scale Step = "scale"
	// Maintenance puts the maintenance page up, or takes it down.
	Maintenance Step = "maintenance"
	// Rotate is secret update of the password.
	Rotate Step = "rotate"
	// MoveTag publishes a later image under the tag of db and cache.
	MoveTag Step = "move-tag"
	// Refused deploys a new commit while the registry refuses to resolve that tag. Partial does so with --atomic=false.
	Refused Step = "refused"
	Partial Step = "partial"
	Remove  Step = "rm"

	// Late deploys a new commit, whose web keeps crashing once the deploy has succeeded. LateSetting does that with the
	// last commit and another setting for web.
	Late        Step = "late"
	LateSetting Step = "late-setting"

	// Upload has the task of blog add a file to its folder, and Customise has it change one that a deploy has sent.
	Upload    Step = "upload"
	Customise Step = "customise"
	// Clone deploys the last commit from a new checkout, in which the operator then stays.
	Clone Step = "clone"
	// BareClone deploys it from a checkout that lacks the ignored folder.
	BareClone Step = "bare-clone"
)

// Steps returns the steps that can follow each other in any order.
func Steps() []Step {
	return []Step{Deploy, Bad, Again, Docker, DockerBad, Two, Interrupt, Rollback, Restart, Scale, Maintenance, Rotate, MoveTag, Refused, Partial, Remove}
}

// LateSteps returns the steps that may leave web crashing. The model knows only Deploy and Rollback after them.
func LateSteps() []Step { return []Step{Late, LateSetting} }

// FolderSteps returns the steps about folders. They need a stack that skep stack deploy has made.
func FolderSteps() []Step { return []Step{Upload, Customise, Clone, BareClone} }

// After returns the outcomes that the rules allow for a step. Most steps have one.
func (s State) After(step Step) []Outcome {
	switch step {
	case Deploy, Bad:
		return []Outcome{s.commit(step == Bad).deploy()}
	case Refused:
		return s.commit(false).deployUnresolved()
	case Partial:
		return []Outcome{s.commit(false).deployPartly()}
	case Late:
		return []Outcome{s.commit(false).deployFused()}
	case LateSetting:
		return []Outcome{s.deployFused()}
	case Again, Clone: // rule 3: the computer makes no difference
		return []Outcome{s.deploy()}
	case BareClone: // rule 5: the deploy keeps the files that run, or is refused
		return []Outcome{s.deploy(), s.refuse("--allow-empty")}
	case Interrupt: // rule 7: once something has changed, the client is not needed
		o := s.commit(false).deploy()
		o.Succeeds = nil
		o.Names = nil
		return []Outcome{o}
	case Two:
		return s.deployTwo()
	case Docker, DockerBad:
		return []Outcome{s.deployByDocker(step == DockerBad)}
	case Rollback:
		return s.rollBack()
	case Restart, Scale, Maintenance, Rotate:
		return []Outcome{s.operate(step)}
	case Remove:
		s.Stack = Stack{}
		return []Outcome{s.ends(true)}
	case MoveTag:
		s.Tag++
	case Upload:
		s.Theme.Uploads++
	case Customise:
		s.Theme.Customised = true
	}
	return []Outcome{{State: s}}
}

// RegistryMayRefuse reports whether the registry refuses in the steps for that. It does not for a new service, whose
// tasks would wait for their image.
func (s State) RegistryMayRefuse() bool { return s.Cache.Exists() }

// operate changes what runs, and makes no release (rule 14).
func (s State) operate(step Step) Outcome {
	if !s.Web.Exists() {
		return s.ends(false)
	}
	o := s.ends(true)
	switch step {
	case Scale:
		o.Web.Replicas, o.Worker.Replicas = s.Scaled()
	case Maintenance:
		o.Maintenance = !s.Maintenance
	case Rotate:
		o.Rotations++
		o.rotate(o.Rotations)
	default: // rule 15: each image was built before the last change of web, so a restart takes no other
		o.Restarts = []string{"web"}
	}
	return o
}

// Scaled returns the replicas that the step Scale asks for.
func (s State) Scaled() (web, worker int) {
	if s.Worker.Replicas == 0 {
		return 2, 2
	}
	return WebReplicas + 1, 0
}
