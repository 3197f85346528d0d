package walktest

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func everyStep() Script {
	s := Script{Machines: []string{"m1", "w1"}, Released: true}
	rng := rand.New(rand.NewPCG(1, 1))
	for _, st := range slices.Concat(steps(), upgradeSteps()) {
		s.Lines = append(s.Lines, st.draw(rng, s.Machines))
	}
	return s
}

func TestScript_ReadsWhatItPrints(t *testing.T) {
	project := Script{Machines: []string{"m1", "w1"}, Project: true}
	for _, st := range projectSteps() {
		project.Lines = append(project.Lines, st.draw(rand.New(rand.NewPCG(1, 1)), project.Machines))
	}
	for _, text := range []string{everyStep().String(), project.String()} {
		if again, err := ParseScript(text); err != nil || again.String() != text {
			t.Errorf("%v\n%s\nbecame\n%v", err, text, again)
		}
	}
	files, _ := filepath.Glob("testdata/*.walk")
	ofProject, _ := filepath.Glob("testdata/project/*.walk")
	for _, file := range slices.Concat(files, ofProject) {
		if _, err := readScript(file); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestScript_NamesTheLineThatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "the script is empty",
		"off w1":                        "line 1: want the machines first",
		"machines m1 w1\n\nfly":         `line 3: there is no step "fly"`,
		"machines m1 w1\noff +1s":       "line 2: off takes 1 arguments",
		"machines m1 w1\noff w2":        `line 2: argument 1 of off is "w2"`,
		"machines m1 w1\noff w1 +later": "line 2: time: invalid duration",
	} {
		if _, err := ParseScript(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestShrink_KeepsOnlyTheStepsThatFail(t *testing.T) {
	has := func(s Script, name string) bool {
		return slices.ContainsFunc(s.Lines, func(l Line) bool { return l.Step == name })
	}
	short := Shrink(everyStep(), 100, func(s Script) bool { return has(s, "move") && has(s, "older-disk") })
	if len(short.Lines) != 2 || !has(short, "move") || !has(short, "older-disk") {
		t.Errorf("the script is:\n%v", short)
	}
}
