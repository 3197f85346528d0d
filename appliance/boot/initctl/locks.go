package initctl

import "os"

const rebootLocksFile = Dir + "/reboot-locks"

// NoteRebootLocks tells the first process whether the node would wait for its unlock key after a reboot.
func NoteRebootLocks(locks bool) {
	// The directory is in memory, and an error only affects the watchdog's choice.
	if locks {
		_ = os.WriteFile(rebootLocksFile, nil, 0o600)
	} else {
		_ = os.Remove(rebootLocksFile)
	}
}

// RebootLocks returns what the node has last noted.
func RebootLocks() bool {
	_, err := os.Stat(rebootLocksFile)
	return err == nil
}
