package walktest

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Script is the list of steps of one run of the random test, a walk. A walk that fails prints its
// script, so that it can be replayed. The text has the machines in the first line, and then a step
// in each line, with the pause after it:
//
//	machines m1 w1 w2
//	deploy shop 2 +1.5s
//	off home:shop  # w1
//
// In place of a machine, home:STACK is the one on which the stack's task last ran, and copy:STACK is
// the other one that has the most of its data. A step that does not apply is left out. The step
// mend, which repairs all faults, follows the last line. These lines may follow the machines:
//
//   - released: the machines begin with the previous release of Skep, in a world that has [Upgrades].
//   - project: the steps are those of projectsteps.go, and no mend follows.
//   - wireguard: the machines have public addresses and so WireGuard, but the last one is behind NAT.
//   - rented: the machines have a public card, ufw, and a private address that comes late.
type Script struct {
	Machines  []string
	Released  bool
	Project   bool
	WireGuard bool
	Rented    bool
	Lines     []Line
}

// Line is one step of a script.
type Line struct {
	Step    string
	Args    []string
	Pause   time.Duration
	Comment string
}

func (l Line) String() string {
	text := strings.Join(append([]string{l.Step}, l.Args...), " ")
	if l.Pause > 0 {
		text += " +" + l.Pause.String()
	}
	if l.Comment != "" {
		text += "  # " + l.Comment
	}
	return text
}

func (s Script) String() string {
	lines := []string{"machines " + strings.Join(s.Machines, " ")}
	if s.Released {
		lines = append(lines, "released")
	}
	if s.Project {
		lines = append(lines, "project")
	}
	if s.WireGuard {
		lines = append(lines, "wireguard")
	}
	if s.Rented {
		lines = append(lines, "rented")
	}
	for _, l := range s.Lines {
		lines = append(lines, l.String())
	}
	return strings.Join(lines, "\n") + "\n"
}

// ParseScript reads the text of a script.
func ParseScript(text string) (s Script, err error) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case s.Machines != nil && s.Lines == nil && slices.Equal(words, []string{"released"}):
			s.Released = true
		case s.Machines != nil && s.Lines == nil && slices.Equal(words, []string{"project"}):
			s.Project = true
		case s.Machines != nil && s.Lines == nil && slices.Equal(words, []string{"wireguard"}):
			s.WireGuard = true
		case s.Machines != nil && s.Lines == nil && slices.Equal(words, []string{"rented"}):
			s.Rented = true
		case s.Machines != nil:
			err = s.add(words)
		case words[0] == "machines" && len(words) > 2 && isManager(words[1]):
			s.Machines = words[1:]
		default:
			err = fmt.Errorf("want the machines first, and a manager first among them, as in %q", "machines m1 w1 w2")
		}
		if err != nil {
			return s, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if s.Machines == nil {
		return s, fmt.Errorf("the script is empty: want a line such as %q", "machines m1 w1 w2")
	}
	return s, nil
}

func (s *Script) add(words []string) (err error) {
	l := Line{Step: words[0], Args: words[1:]}
	st, ok := s.step(l.Step)
	if !ok {
		return fmt.Errorf("there is no step %q: see steps.go and projectsteps.go", l.Step)
	}
	if pause, found := strings.CutPrefix(words[len(words)-1], "+"); found {
		if l.Pause, err = time.ParseDuration(pause); err != nil {
			return err
		}
		l.Args = l.Args[:len(l.Args)-1]
	}
	if len(l.Args) != len(st.args) {
		return fmt.Errorf("%s takes %d arguments", l.Step, len(st.args))
	}
	for i, kind := range st.args {
		if choices := kind(s.Machines); !slices.Contains(choices, l.Args[i]) {
			return fmt.Errorf("argument %d of %s is %q: want one of %v", i+1, l.Step, l.Args[i], slices.Compact(choices))
		}
	}
	s.Lines = append(s.Lines, l)
	return nil
}

// Shrink returns a shorter script that still fails. It leaves out ever smaller runs of lines, and
// calls fails at most tries times.
func Shrink(s Script, tries int, fails func(Script) bool) Script {
	for size := (len(s.Lines) + 1) / 2; size > 0; size /= 2 {
		for at := 0; at < len(s.Lines) && tries > 0; tries-- {
			shorter := s
			shorter.Lines = slices.Delete(slices.Clone(s.Lines), at, min(at+size, len(s.Lines)))
			if fails(shorter) {
				s = shorter
			} else {
				at += size
			}
		}
	}
	return s
}
