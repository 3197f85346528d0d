package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"skep/store/durable"
)

// After an update, the new system is on trial: unless it becomes healthy, the machine returns to the old one. A new
// kernel may lack the driver of a network card. A single manager or a locked node needs no other node, and would look
// healthy all the same, but no operator could reach it to roll back. So a trial also needs as many connected cards as
// the old system had.

// Network describes a machine's network cards.
type Network struct {
	// Connected is the number of cards that have a driver and a link.
	Connected int
	// Hardware is set if the machine has a card, with or without a driver.
	Hardware bool
}

func (s *System) networkFile() string { return filepath.Join(s.cfg.Dir, "cards") }

// noteNetwork records the number of connected cards before a trial.
func (s *System) noteNetwork() {
	if s.cfg.Network == nil {
		return
	}
	err := os.MkdirAll(s.cfg.Dir, 0o700)
	if err == nil {
		err = durable.ReplaceFile(s.networkFile(), []byte(strconv.Itoa(s.cfg.Network().Connected)), 0o600)
	}
	if err != nil {
		s.cfg.Logger.Warn("could not record the number of connected network interfaces", "err", err)
	}
}

// checkNetwork returns an error if a system on trial has lost a network card.
func (s *System) checkNetwork() error {
	if s.cfg.Network == nil || !s.cfg.Booted.Trial {
		return nil
	}
	now := s.cfg.Network()
	text, _ := os.ReadFile(s.networkFile())
	before, err := strconv.Atoi(string(text))
	if err != nil && now.Hardware { // there is no note, or the data partition is locked
		before = 1
	}
	if now.Connected < before {
		return fmt.Errorf("only %d network interfaces are connected, but %d were before the update", now.Connected, before)
	}
	return nil
}
