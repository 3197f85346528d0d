package walktest

import (
	"math/rand/v2"
	"slices"
	"time"
)

// This file has the table from which the random test draws its steps, and the conditions under which each applies.
// The test runs in episodes, each with a few kinds of steps, and ends each with the step mend, which repairs all
// faults.
//
// A stack's home is the machine on which its task last ran. The desk is the manager at which the operator types
// commands, so atDesk means that some manager is reachable and has a leader.

// step is something that the operator does, or that happens to a machine.
type step struct {
	name string
	args []argument
	// weight is how often it is drawn in an episode that has it. With always, each episode has it.
	weight int
	always bool
	// applies reports whether the step makes sense now. It changes nothing in the world.
	applies func(w *walk, args []string) bool
	// do returns an error only if the walk has failed, and not for a command that was refused.
	do func(w *walk, args []string) error
}

func steps() []step {
	stack, machine := []argument{aStack}, []argument{aMachine}
	target := oneOf("poweroff", "reboot")
	return []step{
		// Commands about services and volumes.
		{name: "deploy", args: []argument{aStack, oneOf("1", "2", "2", "3")}, weight: 3, applies: atDesk, do: deploy},
		{name: "update", args: stack, weight: 2, applies: deployed, do: update},
		{name: "scale", args: []argument{aStack, oneOf("0", "1")}, weight: 2, applies: deployed, do: scale},
		{name: "stack-rm", args: stack, weight: 1, applies: deployed, do: removeStack},
		{name: "prune", args: machine, weight: 2, applies: running, do: prune},
		{name: "drain", args: machine, weight: 4, applies: atDesk, do: availability("drain")},
		{name: "activate", args: machine, weight: 2, applies: atDesk, do: availability("active")},
		{name: "move", args: []argument{aStack, aMachine}, weight: 4, applies: deployed, do: move},
		{name: "cancel", args: stack, weight: 1, applies: deployed, do: cancelMove},
		{name: "read", args: stack, weight: 3, applies: homeRuns, do: read},
		{name: "hinder-drain", args: []argument{aStack, oneOf("read", "off", "cut", "fill")}, weight: 2, applies: mayHinder, do: hinderDrain},
		{name: "promote", args: stack, weight: 3, applies: homeAbsent, do: promote},
		{name: "promote-on", args: []argument{aStack, aMachine}, weight: 1, applies: deployed, do: promote},
		{name: "promote-empty", args: stack, weight: 1, applies: homeAbsent, do: promoteEmpty},
		{name: "backup", args: stack, weight: 3, applies: deployed, do: backUp},
		{name: "backup-accept", args: []argument{aStack, oneOf("--accept")}, weight: 1, applies: upToDate, do: backUp},
		{name: "restore", args: stack, weight: 1, applies: deployed, do: restore},
		{name: "restore-together", args: stack, weight: 1, applies: deployed, do: restoreTogether},
		{name: "restart", args: stack, weight: 2, applies: homeRuns, do: restart},
		{name: "maintain", args: machine, weight: 2, applies: atDesk, do: maintain},
		{name: "failover", args: stack, weight: 2, applies: mayFailOver, do: failOver},
		{name: "hints", weight: 2, applies: atDesk, do: followHints},

		// Commands about the swarm.
		{name: "leave", args: machine, weight: 1, applies: running, do: leave},
		{name: "node-rm", args: machine, weight: 1, applies: notTheDesk, do: removeNode},
		{name: "join", args: machine, weight: 2, applies: mayJoin, do: rejoin},
		{name: "force-new-cluster", args: []argument{aManager}, weight: 1, applies: running, do: forceNewCluster},
		{name: "new-swarm", weight: 1, applies: atDesk, do: newSwarm},
		{name: "restore-swarm", weight: 1, applies: atDesk, do: restoreSwarm},

		// Faults, and their ends.
		{name: "off", args: machine, weight: 3, applies: powered, do: powerOff},
		{name: "shut-down", args: []argument{aMachine, target}, weight: 3, applies: mayShutDown, do: shutDown},
		{name: "kill", args: machine, weight: 2, applies: running, do: kill},
		{name: "on", args: machine, weight: 4, always: true, applies: stopped, do: start},
		{name: "cut", args: machine, weight: 3, applies: isCut(false), do: cut(true)},
		{name: "reconnect", args: machine, weight: 4, always: true, applies: isCut(true), do: cut(false)},
		{name: "fill", args: machine, weight: 2, applies: isFull(false), do: fill(true)},
		{name: "free", args: machine, weight: 3, always: true, applies: isFull(true), do: fill(false)},
		{name: "break-disk", args: machine, weight: 2, applies: mayBreakDisk, do: breakDisk},
		{name: "detach-disk", args: stack, weight: 1, applies: mayDetachDisk, do: detachDisk},
		{name: "image", args: machine, weight: 1, always: true, applies: isFull(false), do: image},
		{name: "older-disk", args: machine, weight: 2, applies: imaged, do: olderDisk},
		{name: "new-disk", args: machine, weight: 1, applies: anyTime, do: newDisk},
		{name: "damage", args: stack, weight: 1, applies: deployed, do: damageBackup},
		{name: "empty", args: stack, weight: 1, applies: hasDirectory, do: empty},

		// The steps that wait for the oracles.
		{name: "look", weight: 2, always: true, applies: anyTime, do: look},
		{name: "drain-home", args: stack, weight: 1, applies: upToDate, do: drainHome},
		{name: "bury", args: stack, weight: 1, applies: mayBury, do: bury},
		{name: "pull-plug", args: []argument{aStack, oneOf("off", "cut", "break-disk")}, weight: 1, applies: mayFailOver, do: pullPlug},
		{name: "dead-disk", args: stack, weight: 1, applies: mayKillDisk, do: killDisk},
		{name: "hand-over", args: stack, weight: 1, applies: mayFailOver, do: handOver},
		{name: "failover-after", args: stack, weight: 1, applies: mayFailOver, do: failOverLate},
		{name: "shut-down-home", args: []argument{aStack, target}, weight: 1, applies: mayBury, do: shutDownHome},
		{name: "slow-backup", args: stack, weight: 1, applies: isCopied, do: slowBackup},
		{name: "discard", args: stack, weight: 1, applies: upToDate, do: discard},
		{name: "clone", args: stack, weight: 1, applies: upToDate, do: clone},
		{name: "copy-stack", args: stack, weight: 1, applies: mayCopyStack, do: copyStack},
		{name: "defaults", args: stack, weight: 1, applies: mayUseDefaults, do: useDefaults},
		{name: "acknowledge", weight: 1, applies: mayAcknowledge, do: acknowledge},
		{name: "df", args: machine, weight: 1, applies: hasDiskUsage, do: systemDF},
		{name: "mend", applies: anyTime, do: mend},
	}
}

func stepNamed(name string) (step, bool) {
	return findStep(slices.Concat(steps(), siteSteps(), upgradeSteps(), tunnelSteps(), forecastSteps(), keySteps(), historySteps(), plainSteps()), name)
}

// step returns a step of the script's kind of walk.
func (s Script) step(name string) (step, bool) {
	if s.Project {
		return findStep(projectSteps(), name)
	}
	return stepNamed(name)
}

func findStep(all []step, name string) (step, bool) {
	if i := slices.IndexFunc(all, func(s step) bool { return s.name == name }); i >= 0 {
		return all[i], true
	}
	return step{}, false
}

// draw returns a line with the step. Most pauses are short, so that the next step meets the work
// that this one has begun.
func (s step) draw(rng *rand.Rand, machines []string) Line {
	l := Line{Step: s.name}
	longest := []int{0, 100, 100, 500, 1000, 3000}[rng.IntN(6)]
	l.Pause = time.Duration(rng.IntN(longest+1)) * time.Millisecond
	for _, kind := range s.args {
		choices := kind(machines)
		l.Args = append(l.Args, choices[rng.IntN(len(choices))])
	}
	return l
}

// argument returns the choices for an argument. One that is repeated is drawn more often.
type argument func(machines []string) []string

func oneOf(choices ...string) argument { return func([]string) []string { return choices } }

// stacks are the names of the stacks. Every walk begins with the first.
func stacks() []string { return []string{"shop", "mail"} }

func aStack([]string) []string { return []string{"shop", "shop", "mail"} }

func aMachine(machines []string) []string {
	return slices.Concat(machines, []string{"home:shop", "home:shop", "home:shop", "home:mail", "copy:shop", "copy:mail"})
}

func aManager(machines []string) []string {
	return slices.DeleteFunc(slices.Clone(machines), func(name string) bool { return !isManager(name) })
}

func anyTime(*walk, []string) bool { return true }

func atDesk(w *walk, _ []string) bool {
	_, ok := w.findDesk()
	return ok
}

func deployed(w *walk, args []string) bool { return w.copies[args[0]] != "" && atDesk(w, nil) }

func powered(w *walk, args []string) bool { return !w.machines[args[0]].off }

func stopped(w *walk, args []string) bool { return !running(w, args) }

func running(w *walk, args []string) bool { return powered(w, args) && !w.machines[args[0]].killed }

func imaged(w *walk, args []string) bool { return w.machines[args[0]].imaged }

func notTheDesk(w *walk, args []string) bool { return atDesk(w, nil) && w.desk != args[0] }

func mayJoin(w *walk, args []string) bool { return w.reachable(args[0]) && notTheDesk(w, args) }

func homeRuns(w *walk, args []string) bool {
	return hasDirectory(w, args) && running(w, []string{w.home(args[0])})
}

func mayHinder(w *walk, args []string) bool {
	return w.episode.serving[volumeOf(args[0])] && homeRuns(w, args) && atDesk(w, nil)
}

func homeAbsent(w *walk, args []string) bool {
	return !w.reachable(w.home(args[0])) && deployed(w, args)
}

func isCut(want bool) func(*walk, []string) bool {
	return func(w *walk, args []string) bool { return w.machines[args[0]].cut == want }
}

func isFull(want bool) func(*walk, []string) bool {
	return func(w *walk, args []string) bool { return w.machines[args[0]].full == want }
}
