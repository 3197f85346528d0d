package slots_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/boot/slots"
	"skep/store/needs"
)

const a, b = slots.A, slots.B

func TestState_StartsAsTheTableSays(t *testing.T) {
	tests := []struct {
		name        string
		state, next slots.State
		slot        slots.Slot
		tries       int
	}{
		{"normal", slots.State{Slot: a}, slots.State{Slot: a}, a, -1},
		{"nothing set", slots.State{}, slots.State{}, a, -1},
		{"staged", slots.State{a, b, 3}, slots.State{a, b, 2}, b, 2},
		{"second try", slots.State{a, b, 2}, slots.State{a, b, 1}, b, 1},
		{"last try", slots.State{a, b, 1}, slots.State{a, b, 0}, b, 0},
		{"tries used up", slots.State{a, b, 0}, slots.State{a, b, 0}, a, -1},
		{"more tries than there are", slots.State{b, a, 7}, slots.State{b, a, 7}, b, -1},
		{"promoted", slots.State{Slot: b}, slots.State{Slot: b}, b, -1},
	}
	for _, tt := range tests {
		next, slot, tries := tt.state.Start()
		if next != tt.next || slot != tt.slot || tries != tt.tries {
			t.Errorf("%s: got %v, %s with %d left; want %v, %s with %d", tt.name, next, slot, tries, tt.next, tt.slot, tt.tries)
		}
	}
}

func TestState_ATrialHasFailedOnlyWhenItsTriesAreUsedUp(t *testing.T) {
	tests := []struct {
		state   slots.State
		running slots.Slot
		want    bool
	}{
		{slots.State{Slot: a}, a, false},
		{slots.State{a, b, 3}, a, false}, // staged, and not started yet
		{slots.State{a, b, 0}, b, false}, // its last try runs
		{slots.State{a, b, 0}, a, true},
		{slots.State{a, b, 9}, a, true}, // GRUB will not start it either
	}
	for _, tt := range tests {
		if got := tt.state.Failed(tt.running); got != tt.want {
			t.Errorf("%v, %s runs: failed %v, want %v", tt.state, tt.running, got, tt.want)
		}
	}
}

// states are all that can be written.
func states() (all []slots.State) {
	for _, s := range []slots.Slot{a, b} {
		all = append(all, slots.State{Slot: s})
		for n := range slots.Tries + 1 {
			all = append(all, slots.State{s, s.Other(), n})
		}
	}
	return all
}

func TestBlock_APowerCutLeavesTheOldStateOrTheNew(t *testing.T) {
	const sector = 512
	for _, from := range states() {
		for _, to := range states() {
			before, after := from.Block(), to.Block()
			for _, torn := range [][]byte{
				append(bytes.Clone(after[:sector]), before[sector:]...),
				append(bytes.Clone(before[:sector]), after[sector:]...),
			} {
				got, err := slots.Parse(torn)
				if err != nil || got != from && got != to {
					t.Fatalf("from %v to %v: half of it gives %v, %v", from, to, got, err)
				}
			}
		}
	}
}

// machine is a disk with two slots, and what is wrong with each system.
type machine struct {
	state slots.State
	bad   map[slots.Slot]bool
	// runs is the slot of the system that is up.
	runs slots.Slot
}

// start starts the machine until a system is healthy, as it would by itself.
func (m *machine) start(t *testing.T) {
	t.Helper()
	for range slots.Tries + 1 {
		next, slot, tries := m.state.Start()
		m.state = next
		if m.bad[slot] {
			continue
		}
		m.runs = slot
		if tries >= 0 {
			m.state = m.state.Promote(slot)
		} else if m.state.Failed(slot) {
			m.state = m.state.Unstage()
		}
		return
	}
	t.Fatalf("the machine does not start: %v, broken %v", m.state, m.bad)
}

func TestState_AMachineAlwaysStartsWhateverUpdateIsCutWherever(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 9))
	m := machine{state: slots.State{Slot: a}, bad: map[slots.Slot]bool{b: true}}
	m.start(t)
	for range 20000 {
		good, other := r.IntN(2) == 0, m.runs.Other()
		update := []func(){ // each ends with something on the disk
			func() { m.state = m.state.Promote(m.runs) },
			func() { m.bad[other] = true }, // part of it is written
			func() { m.bad[other] = !good },
			func() { m.state = m.state.Stage(m.runs, other) },
		}
		cut := r.IntN(len(update) + 1)
		for _, write := range update[:cut] {
			write()
		}
		before := m.runs
		for range r.IntN(slots.Tries) { // power cuts while it starts use tries up, and nothing else
			m.state, _, _ = m.state.Start()
		}
		m.start(t)
		if want := cut == len(update) && good; want != (m.runs == other) {
			t.Fatalf("good %v, cut after %d writes: slot %s ran, now %s", good, cut, before, m.runs)
		}
	}
}

func TestWrite_IsWhatGRUBReadsAndReadIsWhatGRUBWrites(t *testing.T) {
	tool := needs.Program(t, "grub-editenv")
	path := filepath.Join(t.TempDir(), "grubenv")
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), tool, append([]string{path}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("grub-editenv %s: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("create")
	if got, err := slots.Read(path); err != nil || got != (slots.State{}) {
		t.Fatalf("an empty block gives %v, %v", got, err)
	}
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := slots.Write(path, slots.State{a, b, 3}); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("the file was replaced (%v)", err)
	}
	if got, want := run("list"), "slot=A\ntry=B\ntries=3"; got != want {
		t.Errorf("GRUB reads %q, want %q", got, want)
	}
	run("set", "tries=2") // as grub.cfg does at a trial
	if got, err := slots.Read(path); err != nil || got != (slots.State{a, b, 2}) {
		t.Errorf("after GRUB's write: %v, %v", got, err)
	}
	run("set", "slot=B")
	run("unset", "try", "tries")
	if got, err := slots.Read(path); err != nil || got != (slots.State{Slot: b}) {
		t.Errorf("after GRUB's second write: %v, %v", got, err)
	}
}

func TestReadAndWrite_RefuseWhatIsNoBlock(t *testing.T) {
	for name, content := range map[string]string{
		"empty": "", "short": "# GRUB Environment Block\nslot=A\n", "other text": strings.Repeat("x", 1024),
		"slot": strings.Replace(string(slots.State{Slot: a}.Block()), "slot=A", "slot=C", 1),
	} {
		path := filepath.Join(t.TempDir(), "grubenv")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := slots.Read(path); !errors.Is(err, slots.ErrDamaged) {
			t.Errorf("%s: read %v, %v", name, s, err)
		}
		if err := slots.Write(path, slots.State{Slot: a}); (err == nil) != (len(content) == 1024) {
			t.Errorf("%s: write: %v", name, err)
		}
	}
}
