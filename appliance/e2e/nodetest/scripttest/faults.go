package scripttest

import (
	"errors"
	"fmt"
	"strings"
)

// wordsOfFaults maps the words that begin a fault, and those that end one, to its kind. A fault
// of which no word is the end lasts until `well`.
func wordsOfFaults() (begins, ends map[string]string) {
	begins = map[string]string{
		"poweroff": "process", "node kill": "process", "node stop": "process", "freeze": "freeze",
		"partition": "cut", "cut": "cut", "readdress": "address", "wreck": "kernel", "forget": "kernel",
		"fill": "disk", "protect": "disk", "slow": "speed", "stall": "speed", "jump": "clock", "occupy": "port",
	}
	ends = map[string]string{
		"boot": "process", "node start": "process", "unlock": "process", "thaw": "freeze", "heal": "cut",
		"unfill": "disk", "unprotect": "disk", "fast": "speed", "unstall": "speed", "setclock": "clock", "vacate": "port",
	}
	return begins, ends
}

// CheckFaults returns an error unless a script shows that `skep status` is true
// at each of its faults: `named` follows the fault before its repair, and `well` follows the repair
// before the next fault and before the end. `unnamed` and `unrepaired` take their places, with a reason.
// While the process of a script's only node is away, nobody can be asked, and it may stay away.
func CheckFaults(script string) error {
	l := ledger{open: map[fault]bool{}}
	for i, line := range strings.Split(script, "\n") {
		if strings.HasPrefix(line, "-- ") {
			break // files follow
		}
		if err := l.read(parseStep(line)); err != nil {
			return fmt.Errorf("line %d, %q: %w", i+1, line, err)
		}
	}
	if err := l.allNamed(); err != nil {
		return fmt.Errorf("at the end: %w", err)
	}
	if l.unwell {
		return errors.New("at the end: want `well` after the last fault, or `unrepaired REASON`")
	}
	return nil
}

// step is a line of a script.
type step struct {
	word string
	args []string
	// machines are those of on and each, or else the arguments.
	machines []string
	fails    bool
	// alone is set for `node` without a machine, as in a script of one node.
	alone bool
}

func parseStep(line string) (s step) {
	words := strings.Fields(line)
	for len(words) > 0 {
		switch first := words[0]; {
		case first == "!":
			s.fails, words = true, words[1:]
		case strings.HasPrefix(first, "["): // a condition
			words = words[1:]
		case first == "takes" && len(words) > 2:
			words = words[2:]
		case (first == "on" || first == "each") && len(words) > 2:
			s.machines, words = strings.Split(words[1], ","), words[2:]
		case first == "node" && len(words) > 1:
			s.word, s.alone = "node "+words[1], s.machines == nil
			return s
		default:
			s.word, s.args = first, words[1:]
			if s.machines == nil {
				s.machines = s.args
			}
			return s
		}
	}
	return s
}

type fault struct{ kind, machine string }

// ledger has what a script still has to show.
type ledger struct {
	// open are the faults that last; true once they were named.
	open map[fault]bool
	// unwell is set from a fault until `well`.
	unwell bool
	// away is set while the process of the only node is stopped.
	away bool
}

func (l *ledger) read(s step) error {
	begins, ends := wordsOfFaults()
	switch {
	case s.fails:
	case s.word == "unnamed" && len(s.args) < 3, s.word == "unrepaired" && len(s.args) < 3:
		return errors.New("want a reason")
	case s.word == "named", s.word == "unnamed":
		l.unwell = true
		for f := range l.open {
			l.open[f] = true
		}
	case s.word == "well", s.word == "unrepaired":
		defer clear(l.open)
		l.unwell = false
		return l.allNamed()
	case s.alone && (s.word == "node kill" || s.word == "node stop"):
		if l.unwell {
			return errors.New("want `well` after the last start")
		}
		l.away = true
	case s.alone && (s.word == "node start" || s.word == "node launch"):
		l.unwell, l.away = l.unwell || l.away, false
	case begins[s.word] != "":
		if l.unwell && len(l.open) == 0 {
			return errors.New("want `well` after the last repair, or `unrepaired REASON`")
		}
		l.unwell = true
		for _, f := range faultsOf(begins[s.word], s) {
			l.open[f] = false
		}
	case ends[s.word] != "":
		for _, f := range faultsOf(ends[s.word], s) {
			if named, lasts := l.open[f]; lasts && !named {
				return l.allNamed()
			}
			delete(l.open, f)
		}
	}
	return nil
}

func faultsOf(kind string, s step) (all []fault) {
	machines := s.machines
	switch kind {
	case "cut":
		machines = []string{"the switch"}
	case "address", "clock", "port": // further arguments are no machines
		machines = machines[:min(1, len(machines))]
	}
	for _, m := range machines {
		all = append(all, fault{kind, m})
	}
	return all
}

func (l *ledger) allNamed() error {
	for f, named := range l.open {
		if !named {
			return fmt.Errorf("want `named` while the fault of %s (%s) lasts, or `unnamed REASON`", f.machine, f.kind)
		}
	}
	return nil
}
