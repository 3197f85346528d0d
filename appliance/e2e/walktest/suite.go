package walktest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// Suite runs walks, the runs of the random test, as subtests: one for each seed, and one for each saved script. The
// tests on real nodes and those on simulated ones each supply a Suite with their own Walk.
type Suite struct {
	// Seeds is a list such as "1,7,100-199". Scripts is a pattern of files.
	Seeds, Scripts string
	Steps          int
	// ProjectSeeds and ProjectSteps are the same for walks of a project.
	ProjectSeeds string
	ProjectSteps int
	// Shrink is how many replays may be spent on shortening the script of a failure.
	Shrink int
	// Parallel runs the walks side by side.
	Parallel bool
	// Machines returns the machines of a seed.
	Machines func(seed uint64) []string
	// Walk makes a world with the plan's machines, completes the plan, and takes the walk.
	Walk func(t *testing.T, p Plan) *OracleError
}

// Flags lets the command line change the suite.
func (s *Suite) Flags() *Suite {
	flag.StringVar(&s.Seeds, "seeds", s.Seeds, "the seeds to walk, such as 1,7,100-199")
	flag.StringVar(&s.Scripts, "scripts", s.Scripts, "the files with scripts to replay, as a pattern")
	flag.IntVar(&s.Steps, "steps", s.Steps, "the steps of each seed")
	flag.StringVar(&s.ProjectSeeds, "project-seeds", s.ProjectSeeds, "the seeds for walks of a project")
	flag.IntVar(&s.ProjectSteps, "project-steps", s.ProjectSteps, "the steps of each of those")
	flag.IntVar(&s.Shrink, "shrink", s.Shrink, "how many replays may shorten the script of a failure")
	return s
}

// Run replays the scripts, and walks the seeds.
func (s *Suite) Run(t *testing.T) {
	t.Helper()
	seeds, err := ParseSeeds(s.Seeds)
	if err != nil {
		t.Fatal(err)
	}
	projectSeeds, err := ParseSeeds(s.ProjectSeeds)
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(s.Scripts)
	if err != nil || s.Scripts != "" && len(files) == 0 {
		t.Fatalf("no file matches %q", s.Scripts)
	}
	for _, seed := range seeds {
		s.run(t, fmt.Sprint("seed=", seed), Plan{Script: Script{Machines: s.Machines(seed)}, Seed: seed, Steps: s.Steps})
	}
	for _, seed := range projectSeeds {
		s.run(t, fmt.Sprint("project=", seed), Plan{Script: Script{Machines: s.Machines(seed), Project: true}, Seed: seed, Steps: s.ProjectSteps})
	}
	for _, file := range files {
		script, err := readScript(file)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		s.run(t, filepath.Base(file), Plan{Script: script})
	}
}

func readScript(file string) (Script, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return Script{}, err
	}
	return ParseScript(string(text))
}

func (s *Suite) run(t *testing.T, name string, p Plan) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		if s.Parallel {
			t.Parallel()
		}
		if testing.Verbose() {
			p.Log = func(line string) { fmt.Fprintln(t.Output(), name, line) }
		}
		failure := s.Walk(t, p)
		if failure == nil {
			return
		}
		// Keep the shortest script that still violates the same promise.
		Shrink(failure.Script, s.Shrink, func(shorter Script) bool {
			again := s.Walk(t, Plan{Script: shorter})
			if again == nil || again.Oracle != failure.Oracle {
				return false
			}
			failure = again
			return true
		})
		t.Errorf("\n%s\n\nFAILED: %v\n\nTo replay it, save these lines, and give the file as SCRIPT to make walk or make walk-sim:\n\n%v",
			strings.Join(failure.Journal, "\n"), failure, failure.Script)
	})
}

// ParseSeeds reads a list such as "1,7,100-199".
func ParseSeeds(list string) (seeds []uint64, err error) {
	for part := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ' ' }) {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 32)
		last, lastErr := strconv.ParseUint(to, 10, 32)
		if firstErr != nil || lastErr != nil || last < first {
			return nil, fmt.Errorf("%q is no seed: want a number, or a range such as 100-199", part)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds, nil
}
