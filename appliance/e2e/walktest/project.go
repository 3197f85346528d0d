package walktest

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The walk of a project is the second kind of random test. The operator edits the Compose project in the folder
// project, deploys it from a laptop or from a node, breaks it and rolls it back. This file has the state of that
// walk, its main loop, and the typing of commands. A checkout is one version of the project's files, and a release is
// a deploy that Skep has recorded in the stack's history.

// Workplaces is a [World] in which commands can be typed in a folder. Only such a world can have the
// walk of a project.
type Workplaces interface {
	Visitors
	// Mount shows a directory at a path on one machine, until that loses power.
	Mount(machine, dir, at string)
	// Type runs skep until it exits or ctx ends, and returns what it has printed. The exit code is
	// negative if it was killed.
	Type(ctx context.Context, c Command) (out string, exitCode int)
}

// Command is a command line that talks to the node of Machine. Its working directory has the path
// At and the files of Dir, so a node has those files only if [Workplaces.Mount] has shown them to it.
type Command struct {
	Machine, Dir, At string
	Args             []string
	Input            string
}

const (
	projectName = "shop"
	// The places at which the operator types. The node is the first manager, with a checkout of its own.
	onLaptop = "laptop"
	onNode   = "node"
	// releaseLevel is the format level of the first version that has releases.
	releaseLevel = 5
)

// project is what the operator knows in the walk of a project.
type project struct {
	*walk
	Workplaces
	// hasReleases is unset for a version or a format level without stack history and rollback.
	hasReleases bool
	// adopted is set for a stack that the previous release has deployed first.
	adopted bool
	// edited is the checkout that the next deploy takes.
	edited checkout
	// last is the last deploy that was typed.
	last attempt
	// worked has the releases that have succeeded, oldest first.
	worked []release
	// whole is set while the stack runs the last release in worked, and no later deploy has changed it in part.
	whole bool
	// repeatable is set if nothing has changed the stack since a deploy succeeded, so that the same deploy must change
	// nothing.
	repeatable bool

	migrations migrations
	// twoWriters is set once two database servers have run on the same files.
	twoWriters bool
	// touched is the violation if a deploy has changed a service whose files had not changed.
	touched error
	// rows and walRows are the numbers of rows that the database has last acknowledged in its named volume, and in the
	// anonymous one of its image.
	rows, walRows int
	// upload is the text that the service feed has written to its folder. It is empty if that is unknown, or if the
	// operator has given it up.
	upload string
	// uploads has it for each name that the service has had.
	uploads map[string]string
	// protection has the options, backup and copies, that the database's volume had at the last check.
	protection []string
	// said is the output of the commands since then, in which a lost option must be announced.
	said string
}

// release is a checkout that has worked. Its number is 0 in a version without releases.
type release struct {
	checkout
	number int
}

// good returns the last release that has worked. There must be one.
func (p *project) good() release { return p.worked[len(p.worked)-1] }

// isAsAdopted reports whether the last release that has worked is the previous version's.
func (p *project) isAsAdopted() bool { return p.adopted && len(p.worked) == 1 }

func (w *walk) walkProject() error {
	world, ok := w.world.(Workplaces)
	if !ok {
		return errors.New("the walk of a project needs real nodes: run make walk")
	}
	w.project = &project{walk: w, Workplaces: world, adopted: w.Script.Released, migrations: newMigrations(), uploads: map[string]string{}, edited: checkout{
		Reports: w.Dir,
		names:   names{FeedService: "feed", ConfigFolder: "config", PublicFolder: "public", DataVolume: "data"},
	}}
	return w.project.takeAll()
}

// takeAll takes the lines of the script, and then the steps of the seed.
func (p *project) takeAll() error {
	lines := p.Script.Lines
	if startsOnServer := p.Steps > 0 && p.Seed%4 == 3; startsOnServer {
		lines = append(lines, Line{Step: "push", Args: []string{onNode}}, Line{Step: "join"})
	}
	if slices.ContainsFunc(lines, func(l Line) bool { return l.Step == "join" }) {
		p.names = p.names[:1]
	}
	if err := p.setUp(); err != nil {
		return err
	}
	for _, l := range lines {
		if err := p.take(l); err != nil && !errors.Is(err, errSkip) {
			return err
		}
	}
	if p.Steps > 0 && p.adopted {
		for _, l := range []Line{{Step: "push", Args: []string{onLaptop}}, {Step: "upgrade"}} {
			if err := p.take(l); err != nil {
				return err
			}
		}
	}
	// Each step is in the bag as often as its weight says.
	var bag []step
	for _, s := range projectSteps() {
		bag = append(bag, slices.Repeat([]step{s}, s.weight)...)
	}
	for n := range uint64(p.Steps) {
		// Each step has its own random source, so that one that does not apply changes no later choice.
		rng := rand.New(rand.NewPCG(p.Seed, n))
		err := errSkip
		for errors.Is(err, errSkip) { // push always applies
			l := bag[rng.IntN(len(bag))].draw(rng, p.names)
			l.Pause = 0 // commands wait for their result
			err = p.take(l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setUp forms the swarm, with the proxy and a backup target.
func (p *project) setUp() error {
	for _, place := range []string{onLaptop, onNode} {
		if err := errors.Join(os.Mkdir(p.filesAt(place), 0o755), os.Mkdir(p.pathAt(place), 0o755)); err != nil {
			return err
		}
	}
	p.Mount(p.names[0], p.filesAt(onNode), p.pathAt(onNode))
	if err := errors.Join(p.writeTarget(), p.reunite()); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"secret", "create", "offsite", p.path("offsite.env")},
		{"http", "enable", "--directory", "https://127.0.0.1:1/nothing-is-ordered"},
	} {
		if out, succeeded := p.run(p.desk, args...); !succeeded {
			return errors.New(out)
		}
	}
	format, err := get[struct{ Highest int }](p.walk, p.desk, "/skep/format")
	p.hasReleases = format.Highest >= releaseLevel
	return err
}

// filesAt returns the directory with the checkout of a place, and pathAt the path that it has there.
func (p *project) filesAt(place string) string { return p.path(place + "-files") }

func (p *project) pathAt(place string) string { return p.path(place) }

// result is what a command has printed, and its exit code.
type result struct {
	out  string
	exit int
}

func (r result) killed() bool { return r.exit < 0 }

// command returns a command in the checkout of a place.
func (p *project) command(place string, args ...string) Command {
	p.note("%s$ skep %s", place, strings.Join(args, " "))
	return Command{Machine: p.names[0], Dir: p.filesAt(place), At: p.pathAt(place), Args: args}
}

// typeCommand runs a command, and kills it after limit.
func (p *project) typeCommand(c Command, limit time.Duration) result {
	ctx, cancel := context.WithTimeout(p.ctx, limit)
	defer cancel()
	var r result
	r.out, r.exit = p.Type(ctx, c)
	p.noteResult(r)
	return r
}

// progress matches the lines about the steps of builds and updates, which the journal leaves out.
var progress = regexp.MustCompile(`(?m)^(Step \d| --->|Successfully |Building image|Sending build|verify: |overall progress|active tasks|\d+/\d+: ).*\n`)

func (p *project) noteResult(r result) {
	p.note("  %s(exit code %d)", progress.ReplaceAllString(r.out, ""), r.exit)
}
