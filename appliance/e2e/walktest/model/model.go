// Package model predicts what the rules of a deploy, which docs/rules.md lists, do to one stack.
//
// It knows only those rules, and imports nothing of Skep. If Skep and the model differ, read the rule: change the
// model only if it has misread it. Package ruletest types the steps, and compares.
//
// The stack is a Compose project, a shop:
//
//   - migrate is a job. web and worker wait for it, and all three are built from the same code.
//   - web has three replicas, a route and two secrets. Its key changes with the code, and its password does not.
//   - db and cache have a volume each, and the same tag of a registry. Neither starts on the files of a later image.
//     Only db has "pull_policy: missing".
//   - blog mounts a folder of the project, its theme, and may write to it. It also mounts one that git ignores.
package model

// The replicas that the files ask for.
const (
	WebReplicas    = 3
	WorkerReplicas = 1
)

// Files is a commit of the project.
type Files struct {
	// Version is written into the code, the key and the theme.
	Version int
	// Bad makes web crash at its start.
	Bad bool
}

// Service is what a service runs. The zero Service does not exist.
type Service struct {
	// Version is that of the code, or for db and cache that of the registry's image.
	Version  int
	Replicas int
	// Crashes is set if none of the replicas runs.
	Crashes bool
}

// Exists reports whether the stack has the service.
func (s Service) Exists() bool { return s.Version > 0 }

// Running returns the number of tasks that run.
func (s Service) Running() int {
	if s.Crashes {
		return 0
	}
	return s.Replicas
}

// Theme is the folder of blog. It outlives the stack.
type Theme struct {
	// Version is that of the two files that deploys send.
	Version int
	// Uploads counts the files that the task has added.
	Uploads int
	// Customised is set once the task has changed one of the two files.
	Customised bool
}

// State is all that the rules depend on. The steps copy it, and never change it.
type State struct {
	// Commits counts the versions of the project. Checkout is the one that skep stack deploy was last given.
	Commits  int
	Checkout Files
	// Tag is the version of the image that the registry has under the tag of db and cache.
	Tag int
	// Rotations counts the passwords that were made. That of the files is 0.
	Rotations int
	// Fuses counts the releases whose web was made to crash later.
	Fuses int

	Stack
	Theme Theme
}

// Stack is the part of the state that stack rm removes.
type Stack struct {
	Web, Worker, DB, Cache Service
	Password               int
	Maintenance            bool

	// safe is set if web has the safe defaults for updates, which skep stack deploy gives to a new service.
	safe bool
	// migrated is the version whose job need not run again.
	migrated int
	// good has the good deploys that no rollback has left, oldest first.
	good []release
	// releases counts the releases that commands may have made.
	releases int
	// whole is set while the last of them runs, and nothing of a later one.
	whole bool
	// partlyBack is what runs after a rollback that has failed, until the next deploy. It is otherwise zero.
	partlyBack deployed
}

// deployed is what a rollback returns to. It has no replicas and no maintenance page (rule 14).
type deployed struct{ code, cache, theme, password int }

// release is a good deploy, with the count of releases and the migrated version when it first ran.
type release struct {
	deployed
	number, migrated int
}

func sameDeploy(a, b release) bool { return a.deployed == b.deployed }

// keptReleases is the length of the history (rule 13).
const keptReleases = 10

// Start is the state before the first deploy.
func Start() State { return State{Tag: 1} }

// Outcome is a result of a step.
type Outcome struct {
	State
	// Succeeds has an entry for each command of the step whose end the operator sees.
	Succeeds []bool
	// Migrations are the versions whose job runs, from its beginning to its end, in this order.
	Migrations []int
	// Names are words that the output has.
	Names []string
	// A service whose version and secrets stay keeps its tasks, unless it is in one of these lists.
	Restarts, MayRestart []string
}

func (s State) ends(succeeds bool) Outcome { return Outcome{State: s, Succeeds: []bool{succeeds}} }
