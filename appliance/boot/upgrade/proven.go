package upgrade

import (
	"errors"
	"io/fs"
	"os"
)

// The disk has two systems, in the slots A and B, and GRUB's environment block says which one to start. If GRUB
// cannot read that block, it starts slot A, whatever is there: an untested update, one that has failed, or the system
// before the last update. None of these may become the permanent system by accident. So a second file records the
// proven slot, the one that was last found healthy, and a damaged block is rebuilt from it.

// provenFile is on the ESP. It is missing until slot B is first promoted.
const provenFile = "grub/proven"

// recorded returns the slot that provenFile names, or "".
func recorded(v Volume) Slot {
	text, _ := v.ReadFile(provenFile) // an unreadable file counts as no record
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
		s.cfg.Logger.Warn("could not record which boot slot is healthy", "err", err)
	}
}

// proven returns the slot that is known to work, without relying on GRUB's block.
func (s *System) proven(v Volume) Slot {
	_, err := os.Stat(s.cfg.Marker)
	promoted := err == nil // the running system has been found healthy since this boot
	switch booted, last := s.cfg.Booted, recorded(v); {
	case promoted:
		return booted.Slot
	case booted.Trial:
		return booted.Slot.Other() // the running system is an update that has yet to prove itself
	case last != "":
		return last
	default:
		return booted.Slot
	}
}

// state returns the content of GRUB's block on v, the EFI system partition. It replaces a damaged block by one that
// starts the proven slot.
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
		// If that is not the running slot, GRUB has started the wrong system because of the damage.
		s.strayed = !s.cfg.Booted.Trial && st.Slot != s.cfg.Booted.Slot
		return st, nil
	}
	if st.Slot == "" {
		st.Slot = SlotA
	}
	return st, err
}
