package walktest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
)

// A run of the random test can begin with the previous release of Skep on all machines. Its first episode, a series
// of steps that ends with the repair of all faults (mend), is then the upgrade: the machines get the program under
// test one by one, between commands and faults. At the end the swarm's format level is raised.

// Upgrades is a [World] whose machines can begin with the previous release.
type Upgrades interface {
	// Upgrade installs the program under test as a package does: a node that runs is restarted, and
	// its containers go on.
	Upgrade(machine string)
}

func upgradeSteps() []step {
	return []step{{name: "upgrade", args: []argument{aMachine}, weight: 6, applies: isOutdated, do: upgrade}}
}

// besideUpgrade names the steps that are drawn while a machine has the previous release. The others are left out:
// with some of them, such as older-disk, that release loses data, and it can no longer be fixed.
func besideUpgrade() []string {
	return []string{"deploy", "update", "move", "backup", "site", "kill", "off", "on", "cut", "reconnect"}
}

func isOutdated(w *walk, args []string) bool { return w.machines[args[0]].outdated }

// outdated returns the machines that have the previous release.
func (w *walk) outdated() []string {
	return slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return !w.machines[name].outdated })
}

func (w *walk) upgrade(name string) {
	world, ok := w.world.(Upgrades)
	if !ok {
		return
	}
	w.note("%s is upgraded", name)
	w.machines[name].outdated = false
	w.upgrading = true
	world.Upgrade(name)
}

func upgrade(w *walk, args []string) error {
	w.upgrade(args[0])
	return nil
}

// wanderThroughUpgrade takes an episode of at most limit steps, and returns their number. It begins
// with a site and a backup of the previous release. Its mend upgrades the machines that are left.
func (w *walk) wanderThroughUpgrade(rng *rand.Rand, limit int) (int, error) {
	// Each step is in the bag as often as its weight says.
	bag := slices.Repeat(upgradeSteps(), upgradeSteps()[0].weight)
	for _, name := range besideUpgrade() {
		s, _ := stepNamed(name)
		bag = append(bag, slices.Repeat([]step{s}, s.weight)...)
	}
	lines := []Line{{Step: "site", Args: siteNames()[:1]}, {Step: "backup", Args: stacks()[:1]}}
	for range 12 + rng.IntN(12) {
		lines = append(lines, bag[rng.IntN(len(bag))].draw(rng, w.names))
	}
	taken := 0
	for _, l := range lines[:min(len(lines), limit-1)] {
		switch err := w.take(l); {
		case err == nil:
			taken++
		case !errors.Is(err, errSkip):
			return 0, err
		}
	}
	return taken + 1, w.take(Line{Step: "mend"})
}

// finishUpgrade takes the last step of docs/upgrade.md, in a swarm that is well.
func (w *walk) finishUpgrade() error {
	if !w.upgrading {
		return nil
	}
	w.upgrading = false
	return w.await(patience, func() error {
		if out, ok := w.run(w.desk, "swarm", "level", "--raise"); !ok {
			return fmt.Errorf("the format level cannot be raised after the upgrade: %s", out)
		}
		return nil
	})
}
