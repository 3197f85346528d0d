package upgrade

import (
	"errors"
	"os"
	"strings"

	"skep/admin/config"
)

// Booted says how the OS image was started.
type Booted struct {
	// Slot is the slot that runs. It is empty if the system runs from memory.
	Slot Slot
	// Trial is set if the slot is on trial.
	Trial bool
}

// ErrNoImage is the error on a machine that has another operating system.
var ErrNoImage = errors.New("this machine does not run Skep's OS image")

// OnImage reports whether the first process of the OS image started this process.
// Signals to PID 1 mean other things on other systems, so the variable alone is not
// enough: PID 1 must be the parent and run the same program.
func OnImage() bool {
	if os.Getenv(config.ImageVariable) == "" || os.Getppid() != 1 {
		return false
	}
	self, err := os.Stat("/proc/self/exe")
	if err != nil {
		return false
	}
	parent, err := os.Stat("/proc/1/exe")
	return err == nil && os.SameFile(self, parent)
}

// Detect returns how the OS image was started, or [ErrNoImage].
func Detect() (Booted, error) {
	if !OnImage() {
		return Booted{}, ErrNoImage
	}
	cmdline, err := os.ReadFile("/proc/cmdline")
	return parseCmdline(string(cmdline)), err
}

// parseCmdline parses the kernel's arguments that grub.cfg sets.
func parseCmdline(text string) (b Booted) {
	live := false
	for arg := range strings.FieldsSeq(text) {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "skep.slot":
			b.Slot = Slot(value)
		case "skep.try":
			b.Trial = true
		case "skep.live":
			live = value == "1"
		}
	}
	if live || !b.Slot.Valid() {
		return Booted{}
	}
	return b
}
