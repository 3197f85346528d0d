package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
)

// Source is a Compose file. Its name is for messages, and may be empty.
type Source struct {
	Name string
	Text []byte
}

// Options say what to read.
type Options struct {
	// Files has at least one file. Later ones override earlier ones.
	Files []Source
	// Dir is where relative paths start.
	Dir string
	// Stack is the name of the stack. If it is empty, that of the project is taken.
	Stack string
	// Variables take the place of the environment.
	Variables map[string]string
	// ReadFile takes the place of the disk. For an optional file that is missing, its error is
	// fs.ErrNotExist.
	ReadFile func(path string, optional bool) ([]byte, error)
	// EnvFiles are read instead of .env. With these or with Profiles, Specification is implied.
	EnvFiles, Profiles []string
	// Specification reads even the files that docker stack deploy accepts by the specification.
	Specification bool
	// NoLabels is for a server that would ignore the labels.
	NoLabels bool
	// NoDevices is for a server that would ignore the label for GPUs.
	NoDevices bool
	// Earlier is for a server below [api.ComposeLevel].
	Earlier bool
	// Swarm lets the services of a file that is read by the specification run as under Compose. It is nil
	// for an earlier server, or if there is none.
	Swarm *api.StackSwarm
}

// Project is what the files describe.
type Project struct {
	Name   string
	Config *types.Config
	// Inline has the data of the secrets and configs that have no file, by what Config gives as their file.
	Inline map[string][]byte
	Builds []Build
	// Relative has the sources of bind mounts that are written as relative paths, and Folders what the
	// files say of paths. Both are by the absolute path.
	Relative map[string]Relative
	Folders  map[string]Folder
	// MustExist has the sources of bind mounts that are not to be created, each with the place that says so.
	MustExist map[string]string
	// dependsOn has, by service, the services that its key of that name lists.
	dependsOn map[string][]string
	// Used has the variables that the files refer to and that are set, and Unset names the others.
	Used  map[string]Variable
	Unset []string
	// Notes say what mounts have become.
	Notes []string
	// Specification is set if the files were read by the Compose Specification.
	Specification bool
	// NeedsLabels is set if a service depends on a label that only a node obeys.
	NeedsLabels bool
	Warnings    []string
}

// reader reads the files once, by one set of rules.
type reader struct {
	Options
	out    Project
	budget budget
	// places are those of all files so far.
	places *place
	// extras has, by service, the keys that docker's converter does not use.
	extras map[string]map[string]any
	// addresses has, by service and published port, the addresses that the port is bound to.
	addresses map[string]map[string][]string
	// onlyStarted has the pairs of a service and one that it needs started, but not healthy.
	onlyStarted map[[2]string]bool
	// fixed has the addresses that services ask for, as "NETWORK ADDRESS".
	fixed map[string]bool
	// secrets are the definitions of all secrets, for builds.
	secrets map[string]any
	// scopes has the variables of each included file, for its env files.
	scopes []map[string]string
	// unset has the variables that were asked for in vain, and whether that has been reported.
	unset         map[string]bool
	ports, opened int
	failures      []error
	// verbatim leaves variables as they are.
	verbatim bool
}

func newReader(o Options, specification bool) *reader {
	return &reader{
		Options: o,
		out: Project{
			Name: o.Stack, Specification: specification, Inline: map[string][]byte{},
			Relative: map[string]Relative{}, Folders: map[string]Folder{}, MustExist: map[string]string{},
			dependsOn: map[string][]string{}, Used: map[string]Variable{},
		},
		extras: map[string]map[string]any{}, addresses: map[string]map[string][]string{}, unset: map[string]bool{},
		onlyStarted: map[[2]string]bool{}, fixed: map[string]bool{},
	}
}

func (o Options) wantsSpecification() bool {
	return o.Specification || len(o.EnvFiles)+len(o.Profiles) > 0 || o.Swarm.RunsAsCompose()
}

// Load reads the files. Each error is a mistake in them.
func Load(o Options) (Project, error) {
	if !o.wantsSpecification() {
		r := newReader(o, false)
		if err := r.readStackFiles(); err == nil || r.budget.spend(0) != nil {
			return r.finish(err)
		}
	}
	r := newReader(o, true)
	return r.finish(r.readSpecification())
}

func (r *reader) finish(err error) (Project, error) {
	if err = cmp.Or(r.budget.spend(0), err); err != nil { // beyond the budget, variables are empty
		return Project{}, err
	}
	r.translate()
	r.out.Unset = sortedKeys(r.unset)
	slices.Sort(r.out.Warnings)
	r.out.Warnings = slices.Compact(r.out.Warnings)
	return r.out, cmp.Or(r.budget.spend(0), r.failed())
}

// maxFailures limits the mistakes that one error names.
const maxFailures = 20

func (r *reader) failed() error {
	return errors.Join(r.failures[:min(len(r.failures), maxFailures)]...)
}

func (r *reader) fail(at keyPath, format string, args ...any) {
	r.failures = append(r.failures, r.places.errorf(at, format, args...))
}

func (r *reader) warn(at keyPath, format string, args ...any) {
	r.out.Warnings = append(r.out.Warnings, r.places.name(at)+": "+fmt.Sprintf(format, args...))
}

// ignore names what is left out although the stack works without it.
func (r *reader) ignore(at keyPath, why string) { r.warn(at, "it has no effect: %s", why) }

// refuse names what the stack would not work without. A file that docker stack deploy accepts is
// deployed all the same, as it is there.
func (r *reader) refuse(at keyPath, why string) {
	if r.out.Specification {
		r.fail(at, "it cannot be deployed: %s", why)
	} else {
		r.ignore(at, why)
	}
}

// guarded returns the error of f. The libraries panic at some values of a wrong type.
func guarded(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value has the wrong type: %v", cause)
		}
	}()
	return f()
}
