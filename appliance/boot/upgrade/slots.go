package upgrade

import "strconv"

// The OS image keeps two systems on its disk, so that a bad update can be undone. An update is written to the slot
// that does not run, and is put on trial: GRUB starts it a limited number of times, and returns to the other slot
// unless the update was found healthy and promoted. GRUB keeps this state in its environment block. This file has the
// state and its transitions, without I/O.

// Slot is one of the two places for a system, "A" or "B".
type Slot string

// The slots. An empty Slot means none.
const (
	SlotA Slot = "A"
	SlotB Slot = "B"
)

// BootTries is how many starts a new system has to become healthy.
const BootTries = 3

// Valid reports whether s is a slot.
func (s Slot) Valid() bool { return s == SlotA || s == SlotB }

// Other returns the other slot.
func (s Slot) Other() Slot {
	if s == SlotB {
		return SlotA
	}
	return SlotB
}

// Dir returns the name of the slot's directory on the ESP.
func (s Slot) Dir() string { return "slot" + string(s) }

// Slots is the content of GRUB's environment block.
type Slots struct {
	// Slot is the slot that is known to work. Empty means A.
	Slot Slot
	// Try is the slot on trial, or empty.
	Try Slot
	// Tries is how many starts the slot on trial has left.
	Tries int
}

// Start returns what GRUB does with a state: the slot that it loads, and the number of
// tries that are left, which it passes to the kernel as skep.try=, or -1 if the slot is not
// on trial. next is the state that GRUB writes.
//
// It is a copy of grub.cfg in Go, for tests and as an explanation.
func (s Slots) Start() (next Slots, slot Slot, tries int) {
	if s.Try != "" && s.hasTries() {
		s.Tries--
		return s, s.Try, s.Tries
	}
	if s.Slot == "" {
		return s, SlotA, -1
	}
	return s, s.Slot, -1
}

// hasTries reports whether the count of tries is one with which grub.cfg starts the slot on trial.
func (s Slots) hasTries() bool { return s.Tries >= 1 && s.Tries <= BootTries }

// Stage returns the state that puts slot on trial from the next start on. If the trial
// fails, running starts again, which is the slot that runs now.
func (s Slots) Stage(running, slot Slot) Slots {
	return Slots{Slot: running, Try: slot, Tries: BootTries}
}

// Unstage returns the state without a trial. It is written before the slot on trial is
// changed.
func (s Slots) Unstage() Slots { return Slots{Slot: s.Slot} }

// Promote returns the state in which the running slot starts from now on.
func (s Slots) Promote(running Slot) Slots { return Slots{Slot: running} }

// Failed reports whether a trial failed: its tries are used up and the other slot runs.
func (s Slots) Failed(running Slot) bool {
	otherWasTried := s.Try != "" && s.Try != running
	return otherWasTried && !s.hasTries()
}

func (s Slots) String() string {
	text := "slot " + string(s.Slot)
	if s.Try != "" {
		text += ", try " + string(s.Try) + ", " + strconv.Itoa(s.Tries) + " left"
	}
	return text
}
