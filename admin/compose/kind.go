package compose

import (
	"slices"

	"skep/store/object"
)

// Docker Compose and "docker stack deploy" read the same text differently: one strips the quotes from a password in an
// env file, and the other keeps them. A stack therefore has a kind, either Compose project or Swarm stack file, which
// its first deploy decides. After that, only the user's explicit request changes it, and only from a stack file to a
// project.

// Load reads the Compose files, by the rules of the stack's kind. If that is not decided yet, files that Docker accepts
// are read as a Swarm stack file, and any others as a Compose project. Every error describes a problem in the files.
func Load(o Options) (Project, error) {
	if o.isProject() {
		return loadProject(o)
	}
	r := newReader(o, false)
	err := r.readStackFiles()
	switch isTooLarge := r.budget.spend(0) != nil; {
	case err == nil, isTooLarge:
		return r.finish(err)
	case o.kind() == object.SwarmStackFile && !hasName(o.Files):
		// Docker would refuse the file, because it has a mistake or a key that only Compose knows.
		r = newReader(o, false)
		return r.finish(r.readExtendedStackFiles())
	default:
		return loadProject(o)
	}
}

func loadProject(o Options) (Project, error) {
	r := newReader(o, true)
	return r.finish(r.readSpecification())
}

// kind returns what earlier deploys have decided, or "".
func (o Options) kind() object.StackKind {
	if !o.runsAsCompose() {
		return ""
	}
	return o.Swarm.Decided.ReadAs
}

// isProject reports whether the stack is a project, whatever its files say.
func (o Options) isProject() bool {
	isAskedFor := o.Specification || len(o.EnvFiles) > 0 || len(o.Profiles) > 0
	return isAskedFor || o.kind() == object.ComposeProject
}

// hasName reports whether a file has a top-level name. It ignores errors, which [Load] reports later.
func hasName(files []Source) bool {
	return slices.ContainsFunc(files, func(source Source) bool {
		d, _ := parser{budget: &budget{}}.parse(source.Text)
		_, has := d.tree["name"]
		return has
	})
}

func kindNote(o Options, p Project) string {
	switch {
	case !o.runsAsCompose(), o.kind() == p.Decided().ReadAs:
		return ""
	case o.kind() == object.SwarmStackFile:
		return "Stack " + p.Name + " was a Swarm stack file, and permanently becomes a Compose project: from now on, .env is read, and quotes in an env_file are removed."
	case p.Specification:
		return "Stack " + p.Name + " is a Compose project."
	default:
		return "Stack " + p.Name + " is a Swarm stack file."
	}
}

// Decided returns the decisions that the stack stores for later deploys.
func (p Project) Decided() object.Decisions {
	d := object.Decisions{ReadAs: object.SwarmStackFile, DependsOn: p.orders}
	if p.Specification {
		d.ReadAs = object.ComposeProject
	}
	return d
}
