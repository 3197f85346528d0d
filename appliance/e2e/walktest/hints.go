package walktest

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Each problem that "skep status" shows has a hint, a command that should solve it. The test's operator follows these
// hints blindly, which checks that they work and lose no data. This file reads the problems, and types the hints.
// w.desk is the manager at which commands are typed.

// problems returns the problems that skep status shows.
func (w *walk) problems() ([]problem, error) { return get[[]problem](w, w.desk, "/skep/problems") }

// naming returns the problems whose text has one of the names, except for the kinds that are no present fault.
func (w *walk) naming(names ...string) []problem {
	all, _ := w.problems() // a status that does not answer names nothing
	return slices.DeleteFunc(all, func(p problem) bool {
		// These stand for a day, and would excuse any fault meanwhile.
		ofThePast := p.Kind == "volume-failed-over" || strings.HasSuffix(p.Kind, "rolled-back")
		onPurpose := p.Kind == "volume-shrinks" && strings.Contains(p.What, "_spool ") // the writers empty it
		ofTheFuture := p.Kind == "volume-unprotected" || p.Kind == "backup-on-same-disk"
		return ofThePast || onPurpose || ofTheFuture || !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(p.String(), name) })
	})
}

// awaitNews gives the swarm time to notice that the machine of a stack's task is unreachable.
func (w *walk) awaitNews(stack string) {
	home := w.home(stack)
	_ = w.await(returnTime/2, func() error { // a timeout is no failure here; the oracles decide that
		if nodes, _ := w.findDesk(); !w.reachable(home) && listsReady(nodes, home) {
			return errors.New("no news")
		}
		return nil
	})
}

func listsReady(nodes []node, name string) bool {
	return slices.ContainsFunc(nodes, func(n node) bool { return n.ready() && n.Description.Hostname == name })
}

// followHints follows the hints about all volumes once, whatever state the machines are in.
func followHints(w *walk, _ []string) error {
	for _, stack := range w.stacks() {
		w.followHintsOf(stack)
	}
	return nil
}

func (w *walk) followHintsOf(stack string) {
	w.awaitNews(stack)
	for _, p := range w.naming(volumeOf(stack), spoolOf(stack)) {
		w.note("status: %v", p)
		delete(w.episode.serving, volumeOf(stack))
		w.follow(volumeOf(stack), p.Hint, false)
	}
}

var (
	onMachine = regexp.MustCompile(`^on (\w+): `)
	separator = regexp.MustCompile(`; | && `)
)

// follow types the commands of a hint about a volume, and reports whether one has succeeded. It leaves out prose, and
// programs other than skep and docker. advised is as for [walk.confirm].
func (w *walk) follow(volume, hint string, advised bool) (succeeded bool) {
	hint, _, _ = strings.Cut(hint, "  #")
	machine := w.desk
	if m := onMachine.FindStringSubmatch(hint); m != nil {
		machine = m[1]
		hint = hint[len(m[0]):]
	}
	if m := w.machines[machine]; m == nil || m.off || m.killed {
		return false
	}
	for _, command := range separator.Split(hint, -1) {
		words := strings.Fields(strings.ReplaceAll(command, "'", ""))
		if len(words) < 2 || words[0] != "skep" && words[0] != "docker" {
			continue
		}
		// Where a hint leaves the choice of a node to the operator, the operator looks at the disks.
		if i := slices.Index(words, "NODE"); i >= 0 {
			words[i] = w.fullest(volume, "")
		}
		if w.confirm(volume, machine, words[1:], advised) {
			succeeded = true
		}
	}
	return succeeded
}
