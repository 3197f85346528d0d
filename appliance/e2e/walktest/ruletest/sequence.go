package ruletest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"skep/appliance/e2e/walktest/model"
)

// Sequence is a list of steps. Its text has their names, between spaces or in lines. A # begins a comment.
type Sequence []model.Step

func (s Sequence) String() string { return strings.Trim(fmt.Sprint([]model.Step(s)), "[]") }

// Parse reads the text of a sequence.
func Parse(text string) (s Sequence, err error) {
	known := Sequence(slices.Concat(model.Steps(), model.LateSteps(), model.FolderSteps()))
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsSeq(line) {
			if !slices.Contains(known, model.Step(word)) {
				return nil, fmt.Errorf("line %d: there is no step %q: want one of %v", i+1, word, known)
			}
			s = append(s, model.Step(word))
		}
	}
	if len(s) == 0 || s[0] != model.Deploy {
		return nil, fmt.Errorf("want the step %s first", model.Deploy)
	}
	return s, nil
}

// Draw returns the random sequence of a seed. Each new stack begins with a good deploy, so that the other steps have
// something to act on.
func Draw(seed uint64, length int, folders bool) Sequence {
	bag := append(model.Steps(), model.Deploy, model.Again, model.Rollback, model.Rollback)
	bag = append(bag, model.LateSteps()...)
	if folders {
		bag = append(bag, model.FolderSteps()...)
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	s := Sequence{model.Deploy}
	for len(s) < length {
		step := bag[rng.IntN(len(bag))]
		last, isCustomised := s[len(s)-1], slices.Contains(s, model.Customise)
		switch isEarly := len(s) < length*2/3; {
		case slices.Contains(model.LateSteps(), last) && (isCustomised || step != model.Deploy):
			step = model.Rollback
		case isCustomised && (last == model.Remove || step == model.Two || step == model.Interrupt):
			step = model.Partial // these steps need a deploy that is not refused
		case last == model.Remove:
			step = model.Deploy
		case step == model.Customise && isEarly: // no edit of the theme arrives after it
			step = model.Upload
		}
		s = append(s, step)
	}
	return s
}
