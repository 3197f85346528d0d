package upgrade_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/boot/upgrade"
	"skep/store/needs"
)

const slotsA, slotsB = upgrade.SlotA, upgrade.SlotB

func TestState_StartsAsTheTableSays(t *testing.T) {
	tests := []struct {
		name        string
		state, next upgrade.Slots
		slot        upgrade.Slot
		tries       int
	}{
		{"normal", upgrade.Slots{Slot: slotsA}, upgrade.Slots{Slot: slotsA}, slotsA, -1},
		{"nothing set", upgrade.Slots{}, upgrade.Slots{}, slotsA, -1},
		{"staged", upgrade.Slots{slotsA, slotsB, 3}, upgrade.Slots{slotsA, slotsB, 2}, slotsB, 2},
		{"second try", upgrade.Slots{slotsA, slotsB, 2}, upgrade.Slots{slotsA, slotsB, 1}, slotsB, 1},
		{"last try", upgrade.Slots{slotsA, slotsB, 1}, upgrade.Slots{slotsA, slotsB, 0}, slotsB, 0},
		{"tries used up", upgrade.Slots{slotsA, slotsB, 0}, upgrade.Slots{slotsA, slotsB, 0}, slotsA, -1},
		{"more tries than there are", upgrade.Slots{slotsB, slotsA, 7}, upgrade.Slots{slotsB, slotsA, 7}, slotsB, -1},
		{"promoted", upgrade.Slots{Slot: slotsB}, upgrade.Slots{Slot: slotsB}, slotsB, -1},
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
		state   upgrade.Slots
		running upgrade.Slot
		want    bool
	}{
		{upgrade.Slots{Slot: slotsA}, slotsA, false},
		{upgrade.Slots{slotsA, slotsB, 3}, slotsA, false}, // staged, and not started yet
		{upgrade.Slots{slotsA, slotsB, 0}, slotsB, false}, // its last try runs
		{upgrade.Slots{slotsA, slotsB, 0}, slotsA, true},
		{upgrade.Slots{slotsA, slotsB, 9}, slotsA, true}, // GRUB will not start it either
	}
	for _, tt := range tests {
		if got := tt.state.Failed(tt.running); got != tt.want {
			t.Errorf("%v, %s runs: failed %v, want %v", tt.state, tt.running, got, tt.want)
		}
	}
}

// states are all that can be written.
func states() (all []upgrade.Slots) {
	for _, s := range []upgrade.Slot{slotsA, slotsB} {
		all = append(all, upgrade.Slots{Slot: s})
		for n := range upgrade.BootTries + 1 {
			all = append(all, upgrade.Slots{s, s.Other(), n})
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
				got, err := upgrade.ParseSlots(torn)
				if err != nil || got != from && got != to {
					t.Fatalf("from %v to %v: half of it gives %v, %v", from, to, got, err)
				}
			}
		}
	}
}

// slotsMachine is a disk with two slots, and what is wrong with each system.
type slotsMachine struct {
	state upgrade.Slots
	bad   map[upgrade.Slot]bool
	// runs is the slot of the system that is up.
	runs upgrade.Slot
}

// start starts the machine until a system is healthy, as it would by itself.
func (m *slotsMachine) start(t *testing.T) {
	t.Helper()
	for range upgrade.BootTries + 1 {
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
	m := slotsMachine{state: upgrade.Slots{Slot: slotsA}, bad: map[upgrade.Slot]bool{slotsB: true}}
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
		for range r.IntN(upgrade.BootTries) { // power cuts while it starts use tries up, and nothing else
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
	if got, err := upgrade.ReadSlots(path); err != nil || got != (upgrade.Slots{}) {
		t.Fatalf("an empty block gives %v, %v", got, err)
	}
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := upgrade.WriteSlots(path, upgrade.Slots{slotsA, slotsB, 3}); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("the file was replaced (%v)", err)
	}
	if got, want := run("list"), "slot=A\ntry=B\ntries=3"; got != want {
		t.Errorf("GRUB reads %q, want %q", got, want)
	}
	run("set", "tries=2") // as grub.cfg does at a trial
	if got, err := upgrade.ReadSlots(path); err != nil || got != (upgrade.Slots{slotsA, slotsB, 2}) {
		t.Errorf("after GRUB's write: %v, %v", got, err)
	}
	run("set", "slot=B")
	run("unset", "try", "tries")
	if got, err := upgrade.ReadSlots(path); err != nil || got != (upgrade.Slots{Slot: slotsB}) {
		t.Errorf("after GRUB's second write: %v, %v", got, err)
	}
}

func TestReadAndWrite_RefuseWhatIsNoBlock(t *testing.T) {
	for name, content := range map[string]string{
		"empty": "", "short": "# GRUB Environment Block\nslot=A\n", "other text": strings.Repeat("x", 1024),
		"slot": strings.Replace(string(upgrade.Slots{Slot: slotsA}.Block()), "slot=A", "slot=C", 1),
	} {
		path := filepath.Join(t.TempDir(), "grubenv")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := upgrade.ReadSlots(path); !errors.Is(err, upgrade.ErrSlotsDamaged) {
			t.Errorf("%s: read %v, %v", name, s, err)
		}
		if err := upgrade.WriteSlots(path, upgrade.Slots{Slot: slotsA}); (err == nil) != (len(content) == 1024) {
			t.Errorf("%s: write: %v", name, err)
		}
	}
}
