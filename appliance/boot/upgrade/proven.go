package upgrade

// GRUB starts slot A if it cannot read its environment block, whatever that slot has: an update
// that is staged, one that has failed, or the system before the last update. So that a damaged
// block makes none of these the good system, a second file says which one was last found healthy.

import (
	"errors"
	"io/fs"
	"os"
)

// provenFile is on the ESP. It is missing until slot B is first promoted.
const provenFile = "grub/proven"

// recorded returns the slot that provenFile names, or "".
func recorded(v Volume) Slot {
	text, _ := v.ReadFile(provenFile) // then there is no record
	if slot := Slot(text); slot.Valid() {
		return slot
	}
	return ""
}

// record notes that the running system is healthy.
func (s *System) record(v Volume) {
	running, last := s.cfg.Booted.Slot, recorded(v)
	upToDate := running == last || running == SlotA && last == "" // slot A needs no file until B is promoted
	if upToDate {
		return
	}
	if err := v.Replace(provenFile, []byte(running)); err != nil {
		s.cfg.Logger.Warn("could not note which system is healthy", "err", err)
	}
}

// proven returns the slot that is known to work, without GRUB's state.
func (s *System) proven(v Volume) Slot {
	_, err := os.Stat(s.cfg.Marker)
	promoted := err == nil
	switch booted, last := s.cfg.Booted, recorded(v); {
	case promoted:
		return booted.Slot
	case booted.Trial:
		return booted.Slot.Other()
	case last != "":
		return last
	default:
		return booted.Slot
	}
}

// state returns the volume's state. It replaces a damaged one by a state with the proven slot.
func (s *System) state(v Volume) (Slots, error) {
	st, err := v.State()
	// A block without a slot normally means slot A. If B is the proven slot, the block has lost its content.
	emptied := err == nil && st.Slot == "" && recorded(v) == SlotB
	if errors.Is(err, ErrSlotsDamaged) || errors.Is(err, fs.ErrNotExist) || emptied {
		st = Slots{Slot: s.proven(v)}
		s.cfg.Logger.Warn("replaced GRUB's damaged environment block", "slot", st.Slot, "err", err)
		if err = v.SetState(st); err != nil {
			return st, err
		}
		s.strayed = !s.cfg.Booted.Trial && st.Slot != s.cfg.Booted.Slot
		return st, nil
	}
	if st.Slot == "" {
		st.Slot = SlotA
	}
	return st, err
}
