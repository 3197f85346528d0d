package builder

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"

	"skep/exec/buildspec"
)

// uses are the names by which instructions ask for secrets and named contexts.
type uses struct {
	secrets  map[string]bool
	contexts map[string]bool // by [buildspec.ContextName]
}

func newUses() uses { return uses{secrets: map[string]bool{}, contexts: map[string]bool{}} }

func (u uses) addContext(name string) {
	name, _ = buildspec.ContextName(name) // then it is compared as it is
	u.contexts[name] = true
}

// addCommand adds the names of an instruction that has been expanded.
func (u uses) addCommand(command instructions.Command) {
	switch c := command.(type) {
	case *instructions.CopyCommand:
		u.addContext(c.From)
	case *instructions.RunCommand:
		for _, m := range instructions.GetMounts(c) {
			u.addContext(m.From)
			if m.Type == instructions.MountTypeSecret {
				u.secrets[secretID(m)] = true
			}
		}
	}
}

// addStage adds the names of a stage, whether it was built or not. It spoils the stage's mounts.
func (u uses) addStage(s instructions.Stage) {
	u.addContext(s.Name)
	u.addContext(s.BaseName)
	for _, command := range s.Commands {
		if c, ok := command.(*instructions.RunCommand); ok {
			_ = c.Expand(withoutVariables) // the parser reads most keys of a mount only now
		}
		u.addCommand(command)
	}
}

// unknownValue is a valid name, number and truth value.
const unknownValue = "0"

// withoutVariables replaces a value that has variables by unknownValue.
func withoutVariables(value string) (string, error) {
	if strings.Contains(value, "$") {
		return unknownValue, nil
	}
	return strings.Trim(value, `"'`), nil
}

// warnOfUnusedInputs names the secrets and contexts that neither the Dockerfile nor an ONBUILD
// instruction asks for. It is for the end of a build, also of one that failed: a mistyped name
// is a likely cause.
func (j *job) warnOfUnusedInputs() {
	for _, s := range j.plan.stages {
		j.used.addStage(s)
	}
	j.warnOfUnused("secrets", slices.Sorted(maps.Keys(j.secrets)), func(id string) bool { return j.used.secrets[id] })
	j.warnOfUnused("build-contexts", slices.Sorted(maps.Keys(j.contexts)), func(name string) bool { return j.used.contexts[name] })
}

func (j *job) warnOfUnusedArgs() {
	j.warnOfUnused("build-args", slices.Sorted(maps.Keys(j.req.Args)), func(name string) bool {
		_, global := j.plan.global[name]
		return global || j.declared[name] || isProxy(name)
	})
}

func (j *job) warnOfUnused(kind string, names []string, used func(string) bool) {
	if names = slices.DeleteFunc(names, used); len(names) > 0 {
		j.warn("One or more %s %v were not consumed", kind, names)
	}
}
