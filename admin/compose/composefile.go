package compose

import (
	"cmp"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/store/warning"
)

// Source is a Compose file. Its name is for messages, and may be empty.
type Source struct {
	Name string
	Text []byte
}

// Options tell [Load] which files to read.
type Options struct {
	// Files has at least one file. Later ones override earlier ones.
	Files []Source
	// Dir is where relative paths start.
	Dir string
	// Stack is the name of the stack. If it is empty, that of the project is taken.
	Stack string
	// Variables are used instead of the process's environment.
	Variables map[string]string
	// ReadFile is used for all access to files. For an optional file that is missing, it must return fs.ErrNotExist.
	ReadFile func(path string, optional bool) ([]byte, error)
	// EnvFiles are read instead of .env. With these or with Profiles, Specification is implied.
	EnvFiles, Profiles []string
	// Activate names a service that is read although its profiles are not active. It is to run once, so it becomes a job.
	Activate string
	// Specification forces the files to be read as a Compose project, even if "docker stack deploy" would accept them.
	Specification bool
	// Swarm has what the server knows of the stack. It is nil if there is no server.
	Swarm *api.StackSwarm
	// refusesUnset is that of [disk].
	refusesUnset bool
}

// Project is the result of [Load]: the translated stack file, and everything that such a file cannot express.
type Project struct {
	Name   string
	Config *types.Config
	// Inline has the data of the secrets and configs that have no file. Its keys are the placeholders that Config has
	// as their file names.
	Inline map[string][]byte
	Builds []Build
	// Relative has the sources of bind mounts that are written as relative paths, and Folders the entries of the
	// section x-skep. Both are keyed by the absolute path.
	Relative map[string]Relative
	Folders  map[string]Folder
	// MustExist has the sources of bind mounts that are not to be created, each with the place that says so.
	MustExist map[string]string
	// dependsOn has the services in each service's depends_on.
	dependsOn map[string][]string
	// Used has the variables that the files refer to and that are set, and Unset names the others.
	Used  map[string]Variable
	Unset []string
	// Emptied names the variables that are not set, and that leave something empty.
	Emptied []string
	// Supplied has the names of the variables that each env file and override file gives a value. Its keys are paths
	// within the project.
	Supplied map[string][]string
	// EnvFiles has the variables of each env file that take effect, except those that stay on this computer.
	EnvFiles map[string]map[string]string
	// OptionalEnvFiles are the paths of the entries of env_file that are not required.
	OptionalEnvFiles []string
	// Notes tell the user what mounts have become. News is the subset that this deploy decides.
	Notes, News []string
	// Specification is set if the files were read by the Compose Specification.
	Specification bool
	Warnings      warning.List
	// KindNote names the stack's kind, if this deploy decides or changes it.
	KindNote string
	// KeepImages has the full names of the services that keep their image until the file names another.
	KeepImages []string
	// PullImages has the full names of the services that take the newest image of their tag, even as a data store with data.
	PullImages []string
	// Inactive has the full names of the services whose profiles are not active.
	Inactive []string
	// orders is [object.Decisions.DependsOn].
	orders map[string][]string
}

// reader reads the files once, by one set of rules. It only calls the steps in their order, and hands the
// result of one to the next.
type reader struct {
	Options
	out       Project
	report    *report
	budget    *budget
	documents *documents
	payloads  *payloads
	ports     *portAddresses
	extras    extras
	// unreadDotEnv has the variables that a Swarm stack file asks for, and that only .env sets.
	unreadDotEnv []string
}

func newReader(o Options, specification bool) *reader {
	d, inline := newDocuments(o, specification), map[string][]byte{}
	return &reader{
		Options: o,
		out: Project{
			Name: o.Stack, Specification: specification, Inline: inline, Used: d.uses.set,
			Relative: map[string]Relative{}, Folders: map[string]Folder{}, MustExist: map[string]string{},
		},
		report: d.report, budget: d.budget, documents: d, extras: extras{},
		payloads: &payloads{report: d.report, inline: inline},
		ports:    &portAddresses{report: d.report, byService: map[string]map[string][]string{}},
	}
}

// runsAsCompose reports whether there is a server, which gives the services of a project the behaviour that they have under Compose.
func (o Options) runsAsCompose() bool { return o.Swarm != nil }

// top returns the scope of the files that the user has named.
func (o Options) top() scope { return scope{dir: o.Dir, variables: o.Variables} }

func (r *reader) finish(err error) (Project, error) {
	if err = cmp.Or(r.budget.spend(0), err); err != nil { // beyond the budget, variables are empty
		return Project{}, err
	}
	r.translate()
	r.out.KindNote = kindNote(r.Options, r.out)
	r.out.Unset = sortedKeys(r.documents.uses.unset)
	r.out.Emptied = r.emptied()
	r.out.Supplied = r.supplied()
	r.out.EnvFiles = r.envFileValues()
	r.out.OptionalEnvFiles = r.optionalEnvFiles()
	r.out.Warnings = r.report.sortedWarnings()
	return r.out, cmp.Or(r.budget.spend(0), r.report.failed(), r.checkDotEnv())
}
