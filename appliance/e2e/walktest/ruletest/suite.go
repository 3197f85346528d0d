package ruletest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"skep/appliance/e2e/walktest"
	"skep/appliance/e2e/walktest/model"
)

// Suite runs the sequences that the command line chooses, as subtests.
type Suite struct {
	// Target is the target of make that runs this suite.
	Target string
	// OnNodes adds the steps about folders, and runs the sequences side by side.
	OnNodes bool
	// Walk makes a world, completes the configuration, and calls [Walk].
	Walk func(t *testing.T, c Config, steps Sequence) error

	sequence, scripts, seeds  string
	steps, every, part, parts int
	// counted is the number of walks so far, of all parts.
	counted int
}

// Flags defines the options that choose the sequences.
func (s *Suite) Flags() *Suite {
	flag.StringVar(&s.sequence, "rules", "", "a sequence to compare with the model, such as 'deploy bad rollback'")
	flag.StringVar(&s.scripts, "rules-scripts", "", "the files with such sequences, as a pattern")
	flag.StringVar(&s.seeds, "rules-seeds", "", "the seeds of random sequences, such as 1,7,100-199")
	flag.IntVar(&s.steps, "rules-steps", 16, "the steps of each of those")
	flag.IntVar(&s.every, "rules-every", 0, "take every sequence of up to so many steps, after two deploys")
	flag.IntVar(&s.parts, "rules-parts", 1, "divide the sequences into so many parts")
	flag.IntVar(&s.part, "rules-part", 1, "the part to take, from 1")
	return s
}

// IsEmpty reports whether the command line has chosen no sequence.
func (s *Suite) IsEmpty() bool {
	return s.sequence == "" && s.scripts == "" && s.seeds == "" && s.every == 0
}

// Run takes the sequences.
func (s *Suite) Run(t *testing.T) {
	t.Helper()
	all, err := s.chosen()
	if err != nil {
		t.Fatal(err)
	}
	if s.part < 1 || s.part > s.parts {
		t.Fatalf("there is no part %d of %d", s.part, s.parts)
	}
	for _, steps := range all {
		s.run(t, steps, 0)
	}
	if s.every > 0 {
		for _, first := range model.Steps() {
			s.run(t, Sequence{model.Deploy, model.Deploy, first}, s.every-1)
		}
	}
}

func (s *Suite) run(t *testing.T, steps Sequence, explore int) {
	t.Helper()
	s.counted++
	if s.counted%s.parts+1 != s.part {
		return
	}
	t.Run(fmt.Sprintf("%.60s", steps), func(t *testing.T) {
		if s.OnNodes {
			t.Parallel()
		}
		// The log is shown after a failure, and with -v.
		if err := s.Walk(t, Config{Folders: s.OnNodes, Explore: explore, Target: s.Target, Log: t.Output()}, steps); err != nil {
			t.Fatalf("\n%v", err)
		}
	})
}

func (s *Suite) chosen() (all []Sequence, err error) {
	if all, err = readScripts(s.scripts); err != nil {
		return nil, err
	}
	if s.sequence != "" {
		given, err := Parse(s.sequence)
		if err != nil {
			return nil, err
		}
		all = append(all, given)
	}
	seeds, err := walktest.ParseSeeds(s.seeds)
	for _, seed := range seeds {
		all = append(all, Draw(seed, s.steps, s.OnNodes))
	}
	return all, err
}

func readScripts(pattern string) (all []Sequence, err error) {
	files, err := filepath.Glob(pattern)
	if err != nil || pattern != "" && len(files) == 0 {
		return nil, fmt.Errorf("no file matches %q", pattern)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		steps, err := Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, steps)
	}
	return all, nil
}
