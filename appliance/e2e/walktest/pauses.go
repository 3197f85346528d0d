package walktest

import (
	"fmt"
	"slices"
	"time"
)

const neverLocksItself = "no manager locks while its disk pauses, and a majority with working disks continues"

// pauseStep pauses the disks of some managers for at least a given time, with autolock on.
func pauseStep() step {
	hasDisks := func(w *walk, _ []string) bool {
		_, ok := w.world.(RealDisks)
		return ok
	}
	return step{name: "pause-disks", args: []argument{oneOf("leader", "followers", "all"), oneOf("8s", "15s", "40s")}, applies: hasDisks, do: pauseDisks}
}

func pauseDisks(w *walk, args []string) error {
	length, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	return w.betweenMends(neverLocksItself, func() error {
		if _, err := w.lockManagers(); err != nil {
			return err
		}
		if err := w.changeDuringPause(w.chooseManagers(args[0]), length); err != nil {
			return err
		}
		// Nobody types the key, so a manager that has locked or exited cannot take this change.
		return w.changeAtEachManager()
	})
}

func (w *walk) changeAtEachManager() error {
	for _, name := range aManager(w.names) {
		w.desk = name
		if err := w.await(patience, w.changeSomething); err != nil {
			return fmt.Errorf("%s takes no change: %w", name, err)
		}
	}
	return nil
}

// chooseManagers returns the leader, one follower, the followers, or all. A single manager is always chosen.
func (w *walk) chooseManagers(which string) (names []string) {
	if all := aManager(w.names); which == "all" || len(all) == 1 {
		return all
	}
	nodes, _ := w.findDesk()
	for _, n := range nodes {
		if n.ManagerStatus != nil && n.ManagerStatus.Leader == (which == "leader") {
			names = append(names, n.Description.Hostname)
		}
	}
	if which == "follower" && len(names) > 1 {
		return names[:1]
	}
	return names
}

func (w *walk) changeSomething() error { return w.mustRun(w.changeCommand()...) }

func (w *walk) changeCommand() []string {
	return []string{"node", "update", "--label-add", "changed=" + time.Now().Format(time.RFC3339Nano), w.desk}
}

// changeDuringPause gives the paused managers something to write. It must succeed if they are a minority.
func (w *walk) changeDuringPause(paused []string, length time.Duration) error {
	clear(w.episode.serving)
	for _, name := range paused {
		w.harm(name)
		w.noteAbsence(name) // a disk that hangs for long counts as failed
		resume := w.world.(RealDisks).PauseDisk(name)
		defer resume()
	}
	over := time.After(length)
	defer func() { <-over }()
	others := slices.DeleteFunc(aManager(w.names), func(name string) bool { return slices.Contains(paused, name) })
	if len(others) <= len(paused) {
		w.runWithin(length, w.desk, w.changeCommand()...)
		return nil
	}
	w.desk = others[0]
	return w.await(patience, w.changeSomething)
}
