package walktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// This file is the main loop of the random test. A walk is one run: a simulated operator takes steps, which are
// commands and faults from the table in steps.go, and after each the oracles check Skep's promises (oracles.go). The
// steps come in episodes, each of which ends with the step mend, which repairs all faults. The tasks are writers:
// they report each record that they write to their volume, and the ledger keeps track of those (ledger.go).

// Plan says which walk to take.
type Plan struct {
	// Script has the machines, and the first steps. Steps more are drawn from Seed.
	Script Script
	Seed   uint64
	Steps  int
	// NoSites leaves the steps about sites out.
	NoSites bool
	// Dir is an empty directory that all machines see. Tasks have it at /walk.
	Dir string
	// Poll is the time between two looks at something that the operator waits for.
	Poll time.Duration
	// Log takes the lines of the journal as they come. It may be nil.
	Log func(line string)
}

// OracleError is a walk that has failed.
type OracleError struct {
	// Oracle is empty if the walk could not go on for another reason.
	Oracle, Reason string
	Script         Script
	// Journal has the last commands with their output, and then the problems and the disks.
	Journal []string
}

func (f *OracleError) Error() string { return strings.TrimPrefix(f.Oracle+": "+f.Reason, ": ") }

func violated(oracle, format string, args ...any) error {
	return &OracleError{Oracle: oracle, Reason: fmt.Sprintf(format, args...)}
}

// patience is how long the swarm may take to show what an oracle waits for.
const patience = 90 * time.Second

// journalLines limits the journal of a failure.
const journalLines = 150

// walk is the state of the operator.
type walk struct {
	Plan
	ctx      context.Context
	world    World
	began    time.Time
	names    []string
	machines map[string]*machine
	ledger   ledger
	episode  episode
	// desk is the manager at which the operator has last typed.
	desk string
	// copies has the volume option "copies" of each stack that was ever deployed.
	copies map[string]string
	// failsOver has the volumes that were ever given the option failover.
	failsOver map[string]bool
	// spoiled has the files that the step empty has declared unusable, by path, with their last record at that time.
	spoiled map[string]record
	// colleagues is the number of users that were ever added.
	colleagues int
	// visitors is nil in a walk without sites. sites are those that were ever created.
	visitors Visitors
	sites    []string
	// project is nil except in the walk of a project.
	project *project
	// upgrading is set from the first upgrade of a machine until the format level is raised.
	upgrading bool
	// checked counts the volumes that were made to check a backup or a clone.
	checked int
	// forecast is that of the last power cut, until something else happens. It may be nil.
	forecast *forecast
	// broken is the first fault in the writers' reports.
	broken error
	// done has the steps that were taken, and journal the commands and their output.
	done    []Line
	journal []string
}

// machine has the faults that a machine is under now. imaged is set once an image of its disk was saved.
type machine struct {
	off, killed, cut, full, broken, imaged bool
	// outdated is set while it has the previous release.
	outdated bool
}

// episode is what has happened since the last mend.
type episode struct {
	// serving has the volumes that had a writer then, and have only been moved since.
	serving map[string]bool
	// calm is set while it has had only steps about sites.
	calm bool
	// harmed has the machines that have had a fault.
	harmed []string
	// absences are the times at which machines were switched or cut off, or their disks failed.
	absences []absence
	// readers are the machines with a plain container.
	readers []string
	backups []backup
}

// Walk takes a walk in a world that has the plan's machines. It returns nil if all oracles hold.
func Walk(ctx context.Context, world World, p Plan) *OracleError {
	w := &walk{
		Plan: p, ctx: ctx, world: world, began: time.Now(), names: p.Script.Machines, desk: p.Script.Machines[0],
		machines: map[string]*machine{}, copies: map[string]string{}, spoiled: map[string]record{}, failsOver: map[string]bool{},
	}
	w.ledger.standing = w.standingConsent
	_, canUpgrade := world.(Upgrades)
	for _, name := range w.names {
		w.machines[name] = &machine{outdated: p.Script.Released && canUpgrade}
	}
	if !p.NoSites {
		w.visitors, _ = world.(Visitors)
	}
	err := w.all()
	if err == nil {
		return nil
	}
	f, ok := errors.AsType[*OracleError](err)
	if !ok {
		f = &OracleError{Reason: err.Error()}
	}
	f.Script = p.Script
	f.Script.Lines = w.done
	f.Journal = w.journal[max(0, len(w.journal)-journalLines):]
	problems, _ := w.problems()
	for _, p := range problems {
		f.Journal = append(f.Journal, "status: "+p.String())
	}
	if w.project == nil {
		f.Journal = append(f.Journal, w.describeDisks()...)
	} else {
		tasks, _ := world.Run(ctx, w.names[0], "stack", "ps", "--no-trunc", "--format", "{{.Name}} on {{.Node}}: {{.DesiredState}}, {{.CurrentState}} {{.Error}}", projectName)
		f.Journal = append(f.Journal, tasks)
	}
	return f
}

// all takes the lines of the script, and then draws episodes until the plan's number of steps is reached.
func (w *walk) all() error {
	if w.Script.Project {
		return w.walkProject()
	}
	if err := w.begin(); err != nil {
		return err
	}
	for _, l := range w.Script.Lines {
		if err := w.take(l); err != nil && !errors.Is(err, errSkip) {
			return err
		}
	}
	left := w.Steps
	if left > 0 && len(w.outdated()) > 0 {
		// The episode has its own source, so that the later ones are those of a walk without it.
		length, err := w.wanderThroughUpgrade(rand.New(rand.NewPCG(w.Seed, math.MaxUint64)), left)
		if err != nil {
			return err
		}
		left -= length
	}
	for n := uint64(0); left > 0; n++ {
		length, err := w.wander(rand.New(rand.NewPCG(w.Seed, n)), left)
		if err != nil {
			return err
		}
		left -= length
	}
	if w.Steps > 0 {
		rng := rand.New(rand.NewPCG(w.Seed, math.MaxUint64-2))
		for _, s := range slices.Concat(keySteps(), historySteps(), plainSteps()) {
			if err := w.take(Line{Step: s.name, Args: s.draw(rng, w.names).Args}); err != nil && !errors.Is(err, errSkip) {
				return err
			}
		}
		return w.tryForecast(rand.New(rand.NewPCG(w.Seed, math.MaxUint64-1)))
	}
	return w.take(Line{Step: "mend"})
}

// drawBag returns the steps of an episode, each as often as its weight says. An episode has only a
// few kinds, so that these meet each other often, and no other fault hides the outcome.
func drawBag(rng *rand.Rand) (bag []step) {
	all := steps()
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	kinds := []int{2, 3, 4, 6, 9, 12}[rng.IntN(6)]
	for _, s := range all {
		if !s.always && s.weight > 0 {
			if kinds == 0 {
				continue
			}
			kinds--
		}
		bag = append(bag, slices.Repeat([]step{s}, s.weight)...)
	}
	return bag
}

// wander takes one episode of at most limit steps, and returns their number.
func (w *walk) wander(rng *rand.Rand, limit int) (int, error) {
	length, bag := min(limit, 8+rng.IntN(16)), drawBag(rng)
	for i := range length - 1 {
		// Each step has its own source, so that one that does not apply changes no later choice.
		seed := rng.Uint64()
		if err := w.tendSites(rand.New(rand.NewPCG(seed, 1)), i == 0); err != nil {
			return 0, err
		}
		if err := w.tendTunnel(rand.New(rand.NewPCG(seed, 2))); err != nil {
			return 0, err
		}
		own := rand.New(rand.NewPCG(seed, 0))
		err := errSkip
		for errors.Is(err, errSkip) { // look is in every bag, and always applies
			err = w.take(bag[own.IntN(len(bag))].draw(own, w.names))
		}
		if err == nil && w.forecast != nil && own.IntN(2) == 0 { // the other half meet the next step at once
			err = w.take(Line{Step: "look"})
		}
		if err != nil {
			return 0, err
		}
	}
	return length, w.take(Line{Step: "mend"})
}

// tendSites takes steps about sites, the test's web services, between the other steps. They have their own random
// source, so that a seed has the same other steps in a world without sites. There are more at the beginning of an
// episode, when there are no faults yet.
func (w *walk) tendSites(rng *rand.Rand, beginning bool) error {
	var bag []step
	for _, s := range siteSteps() {
		bag = append(bag, slices.Repeat([]step{s}, s.weight)...)
	}
	draws := rng.IntN(2)
	if beginning {
		draws = 4
	}
	for range draws {
		if err := w.take(bag[rng.IntN(len(bag))].draw(rng, w.names)); err != nil && !errors.Is(err, errSkip) {
			return err
		}
	}
	return nil
}

// errSkip is the result of a step that does not apply, and has done nothing.
var errSkip = errors.New("the step does not apply")

// take takes one step, and asks the oracles that follow each.
func (w *walk) take(l Line) error {
	s, _ := w.Script.step(l.Step)
	w.listen()
	args := w.resolve(l.Args)
	if !s.applies(w, args) {
		return errSkip
	}
	if !slices.Equal(args, l.Args) {
		l.Comment = strings.Join(args, " ")
	}
	ofSites := slices.ContainsFunc(siteSteps(), func(o step) bool { return o.name == s.name })
	w.episode.calm = w.episode.calm && ofSites
	if !ofSites && !slices.Contains([]string{"look", "foreseen", "mend", "image"}, s.name) {
		w.forecast = nil
	}
	w.done = append(w.done, l)
	w.note("== %d: %v", len(w.done), l)
	if err := s.do(w, args); err != nil {
		return cmp.Or(w.judge(afterStep), err) // a loss is the cause of whatever else has failed
	}
	time.Sleep(l.Pause)
	return w.judge(afterStep)
}

// resolve replaces home:STACK and copy:STACK by machines.
func (w *walk) resolve(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		switch role, stack, _ := strings.Cut(arg, ":"); role {
		case "home":
			args[i] = w.home(stack)
		case "copy":
			args[i] = w.fullest(volumeOf(stack), w.home(stack))
		}
	}
	return args
}

// home returns the machine of a stack's last writer, or else the last machine.
func (w *walk) home(stack string) string {
	if x := w.ledger.latest(volumeOf(stack)); x != nil {
		return x.machine
	}
	return w.names[len(w.names)-1]
}

// listen enters the writers' reports into the ledger.
func (w *walk) listen() {
	for _, report := range w.world.Reports() {
		if w.project != nil {
			w.note("a task reports: %s", report)
			w.project.hear(report)
			continue
		}
		x, err := w.ledger.enter(report, time.Now())
		if x != nil {
			w.note("writer %s of %s starts on %s after %v", x.id, x.volume, x.machine, x.base)
		}
		if w.broken == nil {
			w.broken = err
		}
	}
}

// await calls check until it returns nil, and returns its last error once limit has passed.
func (w *walk) await(limit time.Duration, check func() error) error {
	for end := time.Now().Add(limit); ; time.Sleep(w.Poll) {
		if w.listen(); w.broken != nil {
			return w.broken
		}
		if err := check(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func (w *walk) note(format string, args ...any) {
	text := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "\n          ")
	line := fmt.Sprintf("%6.1fs %s", time.Since(w.began).Seconds(), text)
	w.journal = append(w.journal, line)
	if w.Log != nil {
		w.Log(line)
	}
}
